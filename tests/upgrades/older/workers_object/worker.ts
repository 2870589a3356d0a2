/**
 * A Cloudflare Worker that needs no server. Each queue is a Durable Object that stores the jobs and runs the
 * handlers. `POST /v1/queues/emails/jobs` enqueues jobs. `wrangler.toml` in this folder explains how to run
 * and deploy it.
 *
 * @module
 */
import {
  createWorkersHandler,
  DurableObjectBroker,
  type ObjectNamespace,
  queueObject,
} from "../../../../runtimes/cloudflare/mod.ts";
import worker from "../worker.ts";

/** The bindings in `wrangler.toml`. */
export interface Env {
  readonly EDDY_QUEUE: ObjectNamespace;
  readonly EDDY_TOKEN: string;
}

/** The Durable Object of a queue. */
export class EddyQueue extends queueObject<Env>({ definition: worker, plan: "free" }) {}

export default createWorkersHandler<Env>({
  definition: worker,
  broker: (env) => new DurableObjectBroker({ namespace: env.EDDY_QUEUE }),
  token: (env) => env.EDDY_TOKEN,
  plan: "free",
  // The objects run the handlers.
  drain: false,
});
