/**
 * A Cloudflare Worker with Redis. `POST /v1/queues/emails/jobs` enqueues jobs, which start at once.
 *
 * `wrangler.toml` in this folder names the server, and explains how to run and deploy the Worker.
 *
 * @module
 */
// In your own project, import "eddy/app".
import { createJobs } from "../../runtimes/app/cloudflare.ts";
import { emails } from "../emails.ts";

const jobs = createJobs({ queues: [emails] });

/** Bound as `EDDY_DRAINS`, it runs the jobs. */
export class EddyQueue extends jobs.QueueObject {}
export default { fetch: jobs.dashboard(), scheduled: jobs.scheduled };
