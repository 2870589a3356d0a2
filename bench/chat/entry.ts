/**
 * The measured app as a Worker on the free plan. `EDDY_BROKER` chooses Redis instead of objects.
 *
 * @module
 */
import { createJobs } from "../../runtimes/app/cloudflare.ts";
import { metered, type ObjectClass, takeRows } from "../cost/metered_object.ts";
import { OPTIONS, route } from "./app.ts";

const jobs = createJobs(OPTIONS);

export const Metered: ObjectClass = metered(jobs.QueueObject as ObjectClass, false);

export default {
  fetch: async (request: Request): Promise<Response> =>
    request.url.endsWith("/rows") ? Response.json(takeRows().rowsWritten) : route(jobs, request, true),
};
