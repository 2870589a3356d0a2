/**
 * The way in which earlier releases started a worker.
 *
 * @module
 */
import type { WorkerDefinition } from "../define/worker.ts";
import { launchWorker, type RunningWorker, type WorkerDeps } from "../worker/worker.ts";

/**
 * Starts a worker.
 *
 * @throws {InvalidOptionError} if an option is unknown or cannot be used, or if the broker cannot do what it
 * asks for.
 * @throws {BrokerRefusedError} if the broker could lose jobs or does not let the worker in.
 * @throws {BrokerError} if the broker cannot be reached.
 * @deprecated Use `jobs.start()`.
 */
export function startWorker(definition: WorkerDefinition, deps: WorkerDeps): Promise<RunningWorker> {
  return launchWorker(definition, deps);
}
