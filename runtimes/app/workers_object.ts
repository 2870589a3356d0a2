/**
 * The Durable Object of a Worker's jobs.
 *
 * @module
 */
import { queueObject } from "../workers/queue_object.ts";
import type { ObjectClass } from "./host.ts";
import type { BaseJobs } from "./jobs.ts";
import { objectOptions } from "./partition_objects.ts";
import { warningObject } from "./warning_object.ts";
import { partsOf } from "./workers_jobs.ts";

/**
 * Returns the class of the Durable Object that keeps and runs a queue's jobs. Bind a subclass as
 * `EDDY_QUEUE`.
 */
export function createQueueObject(jobs: BaseJobs): ObjectClass {
  const { settings } = partsOf(jobs);
  const options = { ...objectOptions(settings), plan: settings.plan, budget: settings.budget };
  if (!settings.hasWorker) return queueObject(options);
  return warningObject(queueObject({ ...options, definition: settings.worker }), jobs.worker);
}
