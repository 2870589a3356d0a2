/** A Worker with a cron and a consumer object. */
import { RedisBroker } from "../../../adapters/redis/mod.ts";
import { emails } from "../../../examples/emails.ts";
import { createDashboard, createJobs } from "../../../runtimes/app/workers_mod.ts";
import {
  type ConsumerObjectStub,
  consumerObject,
  type InvocationContext,
  type ObjectNamespace,
} from "../../../runtimes/cloudflare/mod.ts";

/** The bindings in `wrangler.toml`. */
export interface Env {
  /** The URL of Redis over HTTP. */
  readonly EDDY_BROKER: string;
  readonly EDDY_BROKER_TOKEN: string;
  readonly EDDY_TOKEN: string;
  readonly EDDY_CONSUMER: ObjectNamespace;
}

const broker = (env: Env) => new RedisBroker({ url: env.EDDY_BROKER, token: env.EDDY_BROKER_TOKEN });

const jobs = createJobs({ queues: [emails], broker });
const api = createDashboard(jobs);

/** Drains whenever there are jobs. */
export class EddyConsumer extends consumerObject<Env>({ definition: jobs.worker, broker, plan: "free" }) {}

const consumer = ({ EDDY_CONSUMER }: Env) =>
  EDDY_CONSUMER.get(EDDY_CONSUMER.idFromName("consumer")) as ConsumerObjectStub;

export default {
  async fetch(request: Request, env: Env, ctx: InvocationContext): Promise<Response> {
    const response = await api(request);
    if (response.ok && request.method === "POST") ctx.waitUntil(consumer(env).poke());
    return response;
  },
  async scheduled(_event: unknown, env: Env): Promise<void> {
    await Promise.all([consumer(env).poke(), jobs.scheduled()]);
  },
};
