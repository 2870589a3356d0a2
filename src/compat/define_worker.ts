/**
 * The way in which earlier releases defined a worker.
 *
 * @module
 */
import type { WorkerOptions } from "../define/options.ts";
import type { HandlerParts } from "../define/queue.ts";
import { resolveWorker, type WorkerDefinition } from "../define/worker.ts";

/**
 * Defines a worker. Nothing starts, so this can stand at the top of a module.
 *
 * @throws {InvalidOptionError} when an option is unknown or cannot work, or a queue is given twice.
 * @deprecated Use `createJobs({ queues })` of `eddy/app`.
 */
export function defineWorker(
  definition: { readonly queues: readonly HandlerParts[] } & WorkerOptions,
): WorkerDefinition {
  return resolveWorker(definition);
}
