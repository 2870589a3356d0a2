/** The story on the free plan: in a Durable Object, or in Redis with a cron. */
import { RedisBroker } from "../../../../adapters/redis/mod.ts";
import {
  createWorkersHandler,
  DurableObjectBroker,
  type ObjectNamespace,
  queueObject,
} from "../../../../runtimes/cloudflare/mod.ts";
import { definition, TOKEN } from "./story.ts";

interface Env {
  EDDY_QUEUE?: ObjectNamespace;
  url: string;
  token: string;
}

export class EddyQueue extends queueObject<Env>({ definition }) {}

export default createWorkersHandler<Env>({
  definition,
  broker: ({ EDDY_QUEUE: namespace, url, token }) =>
    namespace ? new DurableObjectBroker({ namespace }) : new RedisBroker({ url, token }),
  token: () => TOKEN,
});
