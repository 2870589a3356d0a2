/**
 * The object that `createJobs` of `eddy/app` returns.
 *
 * @module
 */
import type { ObjectClass, RouteHandler } from "./host.ts";
import type { BaseJobs } from "./jobs.ts";
import type { DashboardOptions } from "./routes/dashboard.ts";

/** An app's jobs. With the option `partitions`, call a producer's methods on `jobs.for(key)`. */
export interface Jobs extends BaseJobs {
  /** Returns a route that serves the dashboard and the HTTP API. */
  dashboard(options?: DashboardOptions): RouteHandler;
  /** On Cloudflare Workers: the Durable Object that keeps and runs a queue's jobs. Export a subclass. */
  readonly QueueObject: ObjectClass;
}
