/**
 * `eddy/app` for a Cloudflare Worker that keeps its jobs in Durable Objects. It leaves Redis out of the
 * bundle.
 *
 * @module
 */
import { InvalidOptionError } from "../../src/errors.ts";
import { type Jobs, jobsOn } from "./jobs.ts";
import type { JobsOptions } from "./options.ts";
import { workersHost } from "./workers_host.ts";

export type { Jobs, JobsOptions };

/** Creates your Worker's jobs. Does no I/O. Its `broker` can be a function, but no URL. */
export function createJobs(options: JobsOptions = {}): Jobs {
  return jobsOn((settings) => workersHost(settings, refuseUrl), options);
}

function refuseUrl(): never {
  throw new InvalidOptionError(
    "This Worker has no usable broker. Bind QueueObject as EDDY_QUEUE and leave out EDDY_BROKER. " +
      'For Redis, import createJobs from "eddy/app" instead',
  );
}
