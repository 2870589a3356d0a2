/**
 * The guards of the diagnosis.
 *
 * @module
 */
import type { Mutant } from "./mutant.ts";

export const DIAGNOSIS: readonly Mutant[] = [
  {
    name: "diagnosis-running-limit",
    loses: "a queue that has reached limits.running is told so",
    file: "src/worker/diagnosis/causes.ts",
    search: "held >= (rules.running",
    replace: "held > (rules.running",
    tests: ["tests/core/worker/diagnosis.test.ts"],
  },
  {
    name: "diagnosis-changed-error",
    loses: "the last drain's error is the newest one",
    file: "src/worker/drain/last_drain.ts",
    search: " || last.error !== error",
    replace: "",
    tests: ["tests/brokers/last_drain.test.ts"],
  },
  {
    name: "diagnosis-jobs-come-back",
    loses: "a broker that refuses verdicts has not recovered when their jobs come back",
    file: "src/worker/broker_failures.ts",
    search: "if (hasBroughtJobs && !hasStored) return;",
    replace: "",
    tests: ["tests/core/worker/broker_failures.test.ts"],
  },
];
