/** A Worker with a cron and a consumer object. */
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import {
  type ConsumerObjectStub,
  consumerObject,
  createWorkersHandler,
  type ObjectNamespace,
} from "../../../runtimes/cloudflare/mod.ts";
import type { Platform } from "../../../src/mod.ts";
import worker from "./worker.ts";

/** The bindings in `wrangler.toml`. */
export interface Env {
  /** The address of the server's WebSocket listener: `wss://…`. */
  readonly EDDY_BROKER: string;
  readonly EDDY_BROKER_TOKEN: string;
  readonly EDDY_TOKEN: string;
  readonly EDDY_CONSUMER: ObjectNamespace;
}

const broker = (env: Env, { openWebSocket }: Platform) =>
  new NatsBroker({ url: env.EDDY_BROKER, token: env.EDDY_BROKER_TOKEN, openWebSocket });

/** Drains whenever there are jobs. */
export class EddyConsumer extends consumerObject<Env>({ definition: worker, broker, plan: "free" }) {}

const consumer = ({ EDDY_CONSUMER }: Env) =>
  EDDY_CONSUMER.get(EDDY_CONSUMER.idFromName("consumer")) as ConsumerObjectStub;

export default createWorkersHandler<Env>({
  definition: worker,
  broker,
  consumer,
  token: (env) => env.EDDY_TOKEN,
  plan: "free",
});
