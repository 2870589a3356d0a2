/**
 * The entry points of a Worker with the HTTP app, as earlier releases taught them.
 *
 * @module
 */
import { type HttpApiOptions, httpApi } from "../http_api.ts";
import type { InvocationContext } from "../types.ts";
import { type CronHandler, type CronHandlerOptions, createCronHandler } from "./cron_handler.ts";

export interface WorkersHandlerOptions<Env> extends CronHandlerOptions<Env>, HttpApiOptions<Env> {}

/** The default export of a Worker. */
export interface WorkersHandler<Env> extends CronHandler<Env> {
  fetch(request: Request, env: Env, ctx: InvocationContext): Promise<Response>;
}

/**
 * Creates the entry points of a Worker. Does no I/O.
 *
 * @deprecated Use `createDashboard(jobs)` and `jobs.scheduled` of `eddy/workers`.
 */
export function createWorkersHandler<Env>(options: WorkersHandlerOptions<Env>): WorkersHandler<Env> {
  return Object.freeze<WorkersHandler<Env>>({ ...createCronHandler(options), fetch: httpApi(options) });
}
