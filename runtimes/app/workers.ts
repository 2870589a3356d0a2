/**
 * `eddy/app` on Cloudflare Workers. It has the types of `mod.ts`.
 *
 * @module
 */
import { type Jobs, jobsOn } from "./jobs.ts";
import type { JobsOptions } from "./options.ts";
import { workersHost } from "./workers_host.ts";

export * from "../../src/mod.ts";

/** Creates your Worker's jobs. Does no I/O. */
export function createJobs(options: JobsOptions = {}): Jobs {
  return jobsOn(workersHost, options);
}
