/**
 * A Cloudflare Worker whose jobs are in Cloudflare Queues. `POST /v1/queues/emails/jobs` enqueues jobs, and
 * Cloudflare delivers them to the Worker. `wrangler.toml` in this folder explains how to run and deploy it.
 *
 * @module
 */

import { createDashboard, createJobs } from "../../runtimes/app/workers_mod.ts";
import { CloudflareQueues, createQueueHandler, type QueueBinding } from "../../runtimes/cloudflare/mod.ts";
import { emails } from "../emails.ts";

/** The bindings in `wrangler.toml`. */
export interface Env {
  readonly EMAILS: QueueBinding;
  readonly DEAD_EMAILS: QueueBinding;
  readonly EDDY_TOKEN: string;
}

const jobs = createJobs({
  queues: [emails],
  broker: (env: Env) => new CloudflareQueues({ emails: env.EMAILS }),
});

export default {
  fetch: createDashboard(jobs),
  queue: createQueueHandler<Env>({
    definition: jobs.worker,
    deadLetters: (env) => env.DEAD_EMAILS,
    keepDeadLetters: (env) => ({ "dead-emails": env.DEAD_EMAILS }),
    // As in `wrangler.toml`.
    maxRetries: 39,
  }),
};
