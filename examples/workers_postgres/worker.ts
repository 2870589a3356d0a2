/**
 * A Cloudflare Worker with Postgres, which it reaches through Hyperdrive. `POST /v1/queues/emails/jobs`
 * enqueues jobs, which start at once.
 *
 * `wrangler.toml` in this folder explains how to run and deploy it.
 *
 * @module
 */
import postgres from "postgres";
import { PostgresBroker } from "../../adapters/postgres/mod.ts";
// In your own project, import "eddy/app".
import { createJobs } from "../../runtimes/app/cloudflare.ts";
import { emails } from "../emails.ts";

/** The bindings in `wrangler.toml`. */
export interface Env {
  readonly HYPERDRIVE: { readonly connectionString: string };
  readonly EDDY_TOKEN: string;
}

/** Each event needs a client of its own, which ends with the broker. Hyperdrive cannot notify workers. */
const broker = ({ HYPERDRIVE }: Env) =>
  new PostgresBroker({ client: postgres(HYPERDRIVE.connectionString), endsClient: true, listen: false });

const jobs = createJobs({ queues: [emails], broker });

/** Bound as `EDDY_DRAINS`, it runs the jobs. */
export class EddyQueue extends jobs.QueueObject {}
export default { fetch: jobs.dashboard(), scheduled: jobs.scheduled };
