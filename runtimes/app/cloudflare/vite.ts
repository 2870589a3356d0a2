/**
 * `eddy/workers` under Vite, which the export conditions `development` and `production` select. Cloudflare's
 * plugin replaces a Worker's static assets with Vite's output, so the dashboard's files go into the script.
 *
 * @module
 */
import { dashboard } from "../../../src/http/dashboard/mod.ts";
import { isRecord } from "../../../src/util/validate.ts";
import { createDashboard as createWithAssets } from "../workers_mod.ts";

export * from "../workers_mod.ts";

export const createDashboard: typeof createWithAssets = (jobs, options = {}) =>
  createWithAssets(jobs, isRecord(options) ? { ...options, files: options.files ?? dashboard } : options);
