/** A Worker with a cron and a consumer object. */
import postgres from "postgres";
import { PostgresBroker } from "../../../adapters/postgres/mod.ts";
import {
  type ConsumerObjectStub,
  consumerObject,
  createWorkersHandler,
  type ObjectNamespace,
} from "../../../runtimes/cloudflare/mod.ts";
import worker from "./worker.ts";

/** The bindings in `wrangler.toml`. */
export interface Env {
  readonly HYPERDRIVE: { readonly connectionString: string };
  readonly EDDY_TOKEN: string;
  readonly EDDY_CONSUMER: ObjectNamespace;
}

/** Each event needs a client of its own, which ends with the broker. Hyperdrive cannot notify workers. */
const broker = ({ HYPERDRIVE }: Env) =>
  new PostgresBroker({ client: postgres(HYPERDRIVE.connectionString), endsClient: true, listen: false });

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
