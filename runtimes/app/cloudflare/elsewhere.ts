/**
 * `eddy/workers` outside a Worker, so that tests and commands can import a Worker's jobs. Node and Bun choose
 * it by the condition `node-addons`, which bundlers do not set, and Deno by `deno`.
 *
 * @module
 */
import type { ObjectClass } from "../host.ts";
import type { DashboardOptions, Jobs, RouteHandler } from "../mod.ts";

export * from "../mod.ts";

export function createQueueObject(jobs: Jobs): ObjectClass {
  return jobs.QueueObject;
}

export function createDashboard(
  jobs: Jobs,
  { files: _, ...options }: DashboardOptions & { files?: unknown } = {},
): RouteHandler {
  return jobs.dashboard(options);
}
