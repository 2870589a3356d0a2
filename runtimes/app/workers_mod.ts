/**
 * Eddy in a Cloudflare Worker. The dashboard, the Durable Object and other brokers are imports of their own,
 * so the bundle has only those that the Worker uses.
 *
 * @example
 * ```ts
 * import { createDashboard, createJobs, createQueueObject } from "eddy/workers";
 *
 * const jobs = createJobs({ queues: [emails] });
 * export class EddyQueue extends createQueueObject(jobs) {}
 * export default { fetch: createDashboard(jobs) };
 * ```
 *
 * @module
 */
import { InvalidOptionError } from "../../src/errors.ts";
import { createDashboard as dashboardOf, type WorkersDashboardOptions } from "./cloudflare/dashboard.ts";
import { partsOf, workersJobs } from "./cloudflare/jobs.ts";
import type { RouteHandler } from "./host.ts";
import type { BaseJobs } from "./jobs.ts";
import type { GivenOptions, JobsOptions } from "./options/options.ts";

export * from "../../src/mod.ts";
export { cron, every, schedules } from "../../src/schedules/mod.ts";
export { createQueueObject } from "./cloudflare/object.ts";
export type { BaseJobs as Jobs, JobsOptions, WorkersDashboardOptions as DashboardOptions };

/**
 * Creates your Worker's jobs. Does no I/O. They are kept in the Durable Objects of the binding `EDDY_QUEUE`,
 * unless `broker` is a function. It cannot be a URL.
 */
export function createJobs(options: GivenOptions = {}): BaseJobs {
  return workersJobs(options, refuseUrl);
}

/** Returns a route that serves the dashboard and the HTTP API. */
export function createDashboard(jobs: BaseJobs, options: WorkersDashboardOptions = {}): RouteHandler {
  return partsOf(jobs).waking.route(dashboardOf(jobs, options));
}

function refuseUrl(): never {
  throw new InvalidOptionError(
    "This Worker has no usable broker. Bind the class from createQueueObject as EDDY_QUEUE and leave out " +
      "EDDY_BROKER, or pass a function as broker. eddy/workers takes no broker's URL",
  );
}
