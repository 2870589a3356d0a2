import { createWorkersHandler, DurableObjectBroker, queueObject } from "../../../runtimes/cloudflare/mod.ts";
import definition from "./url_worker.ts";

interface Env {
  EDDY_QUEUE: ConstructorParameters<typeof DurableObjectBroker>[0]["namespace"];
  EDDY_TOKEN: string;
}

export class EddyQueue extends queueObject<Env>({ definition, plan: "free" }) {}

export default createWorkersHandler<Env>({
  definition,
  broker: (env) => new DurableObjectBroker({ namespace: env.EDDY_QUEUE }),
  token: (env) => env.EDDY_TOKEN,
  plan: "free",
  drain: false,
});
