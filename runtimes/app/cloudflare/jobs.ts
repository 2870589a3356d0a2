/**
 * Creates a Worker's jobs, and keeps their parts for `createDashboard` and `createQueueObject`.
 *
 * @module
 */
import { InvalidOptionError } from "../../../src/errors.ts";
import { envContext } from "../../platform/cloudflare/env_context.ts";
import { unpatchFetch } from "../../platform/cloudflare/request_meter.ts";
import { type BaseJobs, type JobsParts, jobsOn } from "../jobs.ts";
import type { GivenOptions } from "../options/options.ts";
import { pokingHost } from "./drains/poking_host.ts";
import { type ConnectUrl, type WorkersHost, workersHost } from "./host.ts";
import { type ChooseRehearsed, rehearse } from "./rehearsal/rehearse.ts";

type JobsWithParts = BaseJobs & { readonly workersParts?: JobsParts<WorkersHost> };

export function workersJobs(
  options: GivenOptions,
  connectUrl: ConnectUrl,
  choose?: ChooseRehearsed,
): BaseJobs {
  const parts = jobsOn(
    (settings) => {
      rehearse(settings, choose);
      return pokingHost(workersHost(settings, connectUrl));
    },
    options,
    envContext,
  );
  if (!parts.settings.patchFetch) unpatchFetch();
  // Not enumerable, because printed jobs would otherwise show their settings.
  return Object.defineProperty(parts.jobs, "workersParts", { value: parts });
}

export function partsOf(jobs: BaseJobs): JobsParts<WorkersHost> {
  const parts = (jobs as JobsWithParts | undefined)?.workersParts;
  if (parts !== undefined) return parts;
  throw new InvalidOptionError("Invalid jobs: expected the object that createJobs returns");
}
