/**
 * The guards of the commands.
 *
 * @module
 */
import type { Mutant } from "./mutant.ts";

export const COMMANDS: readonly Mutant[] = [
  {
    name: "commands-forced-end",
    loses: "a process that the worker's code ended counts as failed",
    file: "runtimes/cli/process/end_guard.ts",
    search: "process.exitCode = FAILED;",
    replace: "",
    tests: ["tests/surfaces/cli/ended.test.ts"],
  },
  {
    name: "commands-stray-faults",
    loses: "a fault outside of any job ends no other job",
    file: "runtimes/cli/process/stray_faults.ts",
    search: "for (const event of EVENTS) process.on(event, report);",
    replace: "",
    tests: ["tests/surfaces/cli/ended.test.ts"],
  },
  {
    name: "commands-unreadable-faults",
    loses: "a fault outside of any job that throws when it is read ends no job",
    file: "runtimes/cli/output/stack_trace.ts",
    search: `  } catch {
    return [];`,
    replace: `  } catch (error) {
    throw error;`,
    tests: ["tests/surfaces/cli/ended.test.ts"],
  },
  {
    name: "commands-half-a-line",
    loses: "a line that was not read to its end is no job",
    file: "runtimes/cli/process/stop_signal.ts",
    search: "const item = await Promise.race([stopped, items.next()]);",
    replace:
      "const item = await Promise.race([stopped.catch(() => ({ done: true }) as const), items.next()]);",
    tests: ["tests/surfaces/cli/streams.test.ts"],
  },
  {
    name: "commands-one-header-a-name",
    loses: "a header that is given twice is not lost",
    file: "runtimes/cli/commands/enqueue.ts",
    search: "if (Object.hasOwn(headers, name)) throw",
    replace: "if (name === undefined) throw",
    tests: ["tests/surfaces/cli/usage.test.ts"],
  },
  {
    name: "commands-no-empty-flag",
    loses: "a flag whose variable is not set is not taken for a value",
    file: "runtimes/cli/input/flags.ts",
    search: 'if (token.value === "") throw',
    replace: 'if (token.value === "\\0") throw',
    tests: ["tests/surfaces/cli/usage.test.ts"],
  },
  {
    name: "commands-quiet-empty-queue",
    loses: "a queue that runs empty after each job has no line for each",
    file: "runtimes/cli/output/job_totals.ts",
    search: "if (isTime && isIdle(queue))",
    replace: "if (isIdle(queue))",
    tests: ["tests/surfaces/cli/logging.test.ts"],
  },
  {
    name: "commands-empty-in-time",
    loses: "the end of the last job is logged with the last verdict, not a lease later",
    file: "runtimes/cli/output/job_totals.ts",
    search: `    this.#logIfIdle(name, queue);
    this.#timer ??=`,
    replace: "    this.#timer ??=",
    tests: ["tests/surfaces/cli/logging.test.ts"],
  },
  {
    name: "commands-one-refusal",
    loses: "a refusal of the broker is logged once",
    file: "src/worker/failure_log.ts",
    search: "if (this.#isRefused) return;",
    replace: "",
    tests: ["tests/core/worker/failure_log.test.ts"],
  },
  {
    name: "commands-second-signal",
    loses: "a second signal prints how many jobs stay held",
    file: "runtimes/cli/process/end_guard.ts",
    search: "if (this.#lastWords !== undefined) printNow(this.#lastWords());",
    replace: "",
    tests: ["tests/surfaces/cli/worker.test.ts"],
  },
  {
    name: "commands-stats-known-queues",
    loses: "a misspelt queue does not show as an empty one",
    file: "runtimes/cli/store/with_store.ts",
    search: "const whole = known?.definition;",
    replace: "const whole = names.length > 0 ? undefined : known?.definition;",
    tests: ["tests/surfaces/cli/folder_worker.test.ts"],
  },
  {
    name: "commands-dead-letters-exit",
    loses: "the exit code of a drain reports new dead letters",
    file: "runtimes/cli/commands/drain.ts",
    search: "if (dead > 0) return NEW_DEAD_LETTERS;",
    replace: "",
    tests: ["tests/surfaces/cli/enqueue.test.ts"],
  },
  {
    name: "options-known-alone",
    loses: "a misspelt option is an error",
    file: "src/util/validate.ts",
    search: "if (unknown === undefined) return;",
    replace: "if (known.size > 0) return;",
    tests: ["tests/core/worker/handlers.test.ts"],
  },
  {
    name: "options-are-no-list",
    loses: "a list is not read as an object of names",
    file: "src/util/validate.ts",
    search: " && !(Symbol.iterator in value);",
    replace: ";",
    tests: ["tests/core/util/validate.test.ts", "tests/core/producer/producer.test.ts"],
  },
];
