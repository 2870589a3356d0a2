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
    tests: ["tests/upgrades/stored/schedules_as_jobs.test.ts"],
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
];
