/**
 * The guards of schedules.
 *
 * @module
 */
import type { Mutant } from "./mutant.ts";

const CASES = "tests/core/schedules/memory.test.ts";
const DEPLOYS = "tests/core/schedules/deploys.test.ts";

export const SCHEDULES: readonly Mutant[] = [
  {
    name: "due-jobs-have-ids",
    loses: "no second job is enqueued for the same time",
    file: "src/schedules/entry.ts",
    search: "delayMs: 0, dedupe: true, key }",
    replace: "delayMs: 0, dedupe: false, key }",
    tests: [CASES],
  },
  {
    name: "schedules-never-die",
    loses: "a schedule has any number of attempts",
    file: "src/worker/handlers.ts",
    search: "if (isSchedule(job.delivery)) {",
    replace: "if (isSchedule(job.delivery) && job.delivery.attempt === 1) {",
    tests: [CASES],
  },
  {
    name: "older-workers-keep-schedules",
    loses: "a drain of an old version costs the schedules of a new one no run",
    file: "src/schedules/manifest.ts",
    search: "isNewer || isRunning }",
    replace: "false }",
    tests: [DEPLOYS],
  },
  {
    name: "late-runs-are-not-missed",
    loses: "each run of the last minute gets its job",
    file: "src/schedules/advance.ts",
    search: "now - first > LATE_MS && ",
    replace: "now - first > 0 && ",
    tests: [CASES],
  },
  {
    name: "an-edit-wins",
    loses: "a schedule that is paused while a worker has it stays paused",
    file: "src/compat/schedules_as_jobs/worker.ts",
    search: 'isKept ? "latest" : "untilStarted"',
    replace: '"latest"',
    tests: [CASES],
  },
  {
    name: "a-pause-stays",
    loses: "a schedule stays paused when another worker starts while one has it",
    file: "src/compat/schedules_as_jobs/worker.ts",
    search: "next.isPaused || next.at <= now",
    replace: "!next.isPaused && next.at <= now",
    tests: [CASES],
  },
  {
    name: "a-resume-stays",
    loses: "a paused schedule that is resumed while a worker has it runs again",
    file: "src/compat/schedules_as_jobs/editor.ts",
    search: "if (paused.length === 0) return;",
    replace: "if (paused.length >= 0) return;",
    tests: [CASES],
  },
];
