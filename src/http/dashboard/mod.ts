/**
 * The dashboard: a page that shows the queues, and changes them. Pass it to `createApp`.
 * `jobs.dashboard()` already includes it.
 *
 * @example
 * ```ts
 * import { dashboard } from "eddy/dashboard";
 *
 * const app = createApp({ definition, broker, platform, requireToken: true, token, dashboard });
 * ```
 *
 * @module
 */
import type { Hono } from "hono";
import { FILES } from "./files.ts";
import { dashboardRoutes } from "./routes.ts";

/**
 * Serves the page at `/dashboard/`, and the description of the HTTP API at `/openapi.json`. Neither needs a
 * token. The page asks for it, and sends it with its own requests.
 */
export const dashboard: Hono = dashboardRoutes((name) => FILES[name]);
