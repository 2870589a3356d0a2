/**
 * The test worker that earlier releases taught.
 *
 * @module
 */
import type { WorkerDefinition } from "../../src/define/worker.ts";
import { drain } from "../../src/worker/drain/drain.ts";
import { hostedTestWorker, type TestOptions, type TestWorker } from "./test_worker.ts";

/**
 * Returns a worker for one test. Its jobs are kept in memory, and nothing is logged.
 *
 * @deprecated Use `testJobs(jobs)`.
 */
export function testWorker(worker: WorkerDefinition, options: TestOptions = {}): TestWorker {
  if (Object(worker).kind === "eddy-jobs")
    throw new TypeError("testWorker needs a worker's definition. Write testJobs(jobs)");
  return hostedTestWorker(worker, options, { drain });
}
