/**
 * The dashboard and the HTTP API of a Worker's jobs.
 *
 * @module
 */
import { env } from "cloudflare:workers";
import type { Hono } from "hono";
import { ASSETS_FOLDER, dashboardRoutes, type FileName } from "../../../src/http/dashboard/routes.ts";
import { having, isRecord, validateValue } from "../../../src/util/validate.ts";
import { httpApi } from "../../cloudflare/http_api.ts";
import type { RouteHandler, Tokens } from "../host.ts";
import type { BaseJobs } from "../jobs.ts";
import { type DashboardOptions, dashboardRoute } from "../routes/dashboard.ts";
import { refusal } from "../routes/guards.ts";
import { checkDrains } from "./drains/doctor.ts";
import { ctx, drainsOf, namespaceOf, type WorkersHost } from "./host.ts";
import { partsOf } from "./jobs.ts";

export interface WorkersDashboardOptions extends DashboardOptions {
  /**
   * Puts the page's files into the Worker's script: `dashboard` from `eddy/dashboard`. By default they come
   * from the static assets that are bound as `EDDY_ASSETS`.
   */
  readonly files?: Hono;
}

const NO_ASSETS =
  "The dashboard's files are missing. If the Worker or its bundler has assets of its own, pass dashboard " +
  "from eddy/dashboard as the option files. Otherwise, in wrangler.jsonc, set assets.directory to " +
  "node_modules/eddy/dist/assets and assets.binding to EDDY_ASSETS";

/** Returns a route that serves the dashboard and the HTTP API. */
export function createDashboard(jobs: BaseJobs, options: WorkersDashboardOptions = {}): RouteHandler {
  const { files = dashboardRoutes(readAsset), ...rest } = options;
  validateValue("files", having("fetch", "dashboard from eddy/dashboard"), files, "for the dashboard");
  // Invalid options are passed on unchanged, so that the route refuses them.
  return routeWithFiles(jobs, files, isRecord(options) ? rest : options);
}

export function routeWithFiles(jobs: BaseJobs, files: Hono, options: DashboardOptions): RouteHandler {
  const apiOf = (host: WorkersHost, tokens: Tokens): RouteHandler => {
    const runsIn = drainsOf(host.settings) ? "EDDY_DRAINS" : namespaceOf(host.settings) && "EDDY_QUEUE";
    const objects = runsIn === "EDDY_DRAINS" ? host.settings.objects : undefined;
    const api = httpApi({
      ...host.options,
      ...tokens,
      definition: () => ({ ...host.settings.worker(host.env), runsIn, objects }),
      dashboard: files,
      changed: (queue, isReady) => host.poke?.({ queue, isReady }),
      inspect: (...args) => checkDrains(host.settings, ...args),
    });
    return (request) => api(request, ctx);
  };
  return dashboardRoute(partsOf(jobs).host, apiOf, options);
}

async function readAsset(name: FileName): Promise<string | Response> {
  const { EDDY_ASSETS: assets } = env as { EDDY_ASSETS?: { fetch(url: string): Promise<Response> } };
  // The binding ignores the host.
  const response = await assets?.fetch(`https://assets.invalid/${ASSETS_FOLDER}/${name}`);
  return response?.ok ? await response.text() : refusal(503, "not-configured", NO_ASSETS);
}
