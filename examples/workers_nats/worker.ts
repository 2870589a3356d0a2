/**
 * A Cloudflare Worker with NATS. `POST /v1/queues/emails/jobs` enqueues jobs. A cron drains the queue every
 * minute, and each enqueue starts a drain at once. An enqueue and its drain share one WebSocket, which counts
 * as one request.
 *
 * `wrangler.toml` in this folder names the server, and explains how to run and deploy the Worker.
 *
 * @module
 */
// In your own project, import "eddy/app". The alias in wrangler.toml leads to this module.
import { createJobs } from "../../runtimes/app/workers_nats.ts";
import { emails } from "../emails.ts";

const jobs = createJobs({ queues: [emails] });
const api = jobs.dashboard();

export default {
  async fetch(request: Request): Promise<Response> {
    const response = await api(request);
    if (response.ok && new URL(request.url).pathname.endsWith("/jobs")) jobs.drainInBackground();
    return response;
  },
  scheduled: jobs.scheduled,
};
