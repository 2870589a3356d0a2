/**
 * Repeats a test with an interruption at every step, and compares how its runs end.
 *
 * @module
 */
import type { QueueHandler } from "../../src/define/queue.ts";
import { encodeValue } from "../../src/define/values.ts";
import { resolveWorker, type WorkerDefinition } from "../../src/define/worker.ts";
import { DERIVED } from "../../src/workflow/keys.ts";
import { watchChance } from "./chance.ts";
import { ID_PREFIX, Round, type RoundChange } from "./round.ts";
import type { TestOptions, TestWorker } from "./test_worker.ts";

/** How the runs of a round have ended, as texts by what they describe. */
interface Outcome {
  readonly ends: ReadonlyMap<string, string>;
  readonly values: ReadonlyMap<string, string>;
}

/**
 * Runs a test undisturbed, then with a stop or a crash before, during and after each step, and last without
 * replays. The test gets a new worker each time. It resets its fakes, enqueues, sends signals and asserts.
 *
 * @example
 * ```ts
 * await interruptEverywhere(orders, async (jobs) => {
 *   await jobs.enqueue(orders, { id: "A-1" });
 *   await jobs.run();
 * });
 * ```
 *
 * @throws {Error} that names the interruption, if the test throws, a run ends differently, a finished step runs
 * again, or a workflow reads the clock or a random value outside of a step.
 */
export async function interruptEverywhere(
  subject: WorkerDefinition | QueueHandler,
  test: (jobs: TestWorker) => unknown,
  options: TestOptions = {},
): Promise<void> {
  const given = Object(subject);
  if ((given.kind !== "eddy-worker" && given.workflow?.fn === undefined) || typeof test !== "function")
    throw new TypeError("interruptEverywhere needs a workflow or a worker's definition, and a function");
  const worker: WorkerDefinition = "kind" in subject ? subject : resolveWorker({ queues: [subject] });
  const play = async (change?: RoundChange): Promise<Round> => {
    const round = new Round(worker, options, change);
    const stopWatching = watchChance(round.noticeChance);
    try {
      await test(round.jobs);
    } catch (error) {
      if (round.fault === undefined) throw error;
    } finally {
      stopWatching();
    }
    if (round.fault !== undefined) throw new Error(round.fault);
    return round;
  };

  const first = await play();
  if (first.runs.size === 0)
    throw new Error("The test has run no workflow. Call jobs.enqueue, and then jobs.run");
  const { ends, values } = outcomeOf(first);
  const again = await during("In a second round without an interruption", async () => {
    const outcome = outcomeOf(await play());
    assertSame(ends, outcome.ends, "Reset your fakes in the test, and let them return the same each time");
    return outcome;
  });
  // A step may rightly return the time, or a random value.
  const stable = [...values].filter(([what, value]) => again.values.get(what) === value);
  const compare = (round: string, change: RoundChange): Promise<void> =>
    during(round, async () => {
      const outcome = outcomeOf(await play(change));
      const advice = "Pass values on by returning them from steps, and make each step safe to repeat";
      assertSame(ends, outcome.ends, advice);
      assertSame(new Map(stable.filter(([what]) => outcome.values.has(what))), outcome.values, advice);
    });

  for (const [place, { name, isLast, hasSucceeded }] of first.attempts.entries()) {
    // Repeating a failed attempt would use up the failures of a fake.
    for (const when of hasSucceeded ? (["before", "during", "after"] as const) : (["before"] as const)) {
      for (const how of hasSucceeded && !isLast ? (["stop", "crash"] as const) : (["stop"] as const)) {
        await compare(`With a ${how} ${when} step "${name}"`, { place, when, how });
      }
    }
  }
  await compare("Without replays", "no replays");
}

/** Begins an error's message with the round that it comes from. */
async function during<T>(round: string, play: () => Promise<T>): Promise<T> {
  try {
    return await play();
  } catch (cause) {
    throw new Error(`${round}: ${cause instanceof Error ? cause.message : String(cause)}`, { cause });
  }
}

/** Generated ids differ between rounds, and parallel calls may swap places. Neither counts. */
function outcomeOf({ runs, bodies }: Round): Outcome {
  const generated = new RegExp(`${ID_PREFIX}[\\w.:-]+|${DERIVED.source}`, "g");
  const text = (value: unknown): string =>
    value === undefined ? "undefined" : encodeValue(value, "A value", Infinity);
  const ends = new Map([["The number of runs", [String(runs.size)]]]);
  const values = new Map<string, string[]>();
  const add = (facts: Map<string, string[]>, what: string, fact: string): void => {
    const key = what.replace(generated, "…");
    facts.set(key, [...(facts.get(key) ?? []), fact.replace(generated, "…")]);
  };
  for (const { id, queue, run, result } of runs.values()) {
    const of = `of ${id.search(generated) === 0 ? "a run" : `run ${id}`} of queue ${queue}`;
    const calls = run?.calls ?? [];
    add(ends, `The status ${of}`, String(run?.status));
    add(ends, `The list of calls ${of}`, text(calls.map(({ name }) => name).sort()));
    add(ends, `The result ${of}`, text(result));
    for (const { name, state, value } of calls)
      if (state === "done") add(values, `The value of "${name.replace(/ #\d+$/, "")}" ${of}`, text(value));
    for (const [to, body] of bodies.get(`${queue} ${id}`) ?? [])
      add(values, `A body for queue ${to} ${of}`, typeof body === "string" ? body : text(body));
  }
  const joined = (facts: Map<string, string[]>): Map<string, string> =>
    new Map([...facts].map(([what, all]) => [what, all.sort().join(", ")]));
  return { ends: joined(ends), values: joined(values) };
}

function assertSame(expected: Outcome["ends"], actual: Outcome["ends"], advice: string): void {
  for (const [what, text] of expected) {
    const other = actual.get(what) ?? "missing";
    if (other !== text)
      throw new Error(`${what} is ${other.slice(0, 500)}, but was ${text.slice(0, 500)}. ${advice}`);
  }
}
