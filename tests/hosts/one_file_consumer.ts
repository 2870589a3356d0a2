/** Adds a consumer object to `one_file_worker.ts`, as docs/edge.md does. */
import { NatsBroker } from "eddy/adapters/nats";
import { RedisBroker } from "eddy/adapters/redis";
import { type ConsumerObjectStub, consumerObject, type ObjectNamespace } from "eddy/runtimes/workers";
import app, { jobs } from "./one_file_worker.ts";

interface Env {
  readonly EDDY_BROKER: string;
  readonly EDDY_BROKER_TOKEN: string;
  readonly EDDY_CONSUMER: ObjectNamespace;
}

export class EddyConsumer extends consumerObject<Env>({
  definition: jobs.worker,
  broker: ({ EDDY_BROKER: url, EDDY_BROKER_TOKEN: token }, { openWebSocket }) =>
    url.startsWith("ws") ? new NatsBroker({ url, token, openWebSocket }) : new RedisBroker({ url, token }),
}) {}

export default {
  async fetch(request: Request, { EDDY_CONSUMER }: Env): Promise<Response> {
    const response = await app.fetch(request);
    if (response.ok) await (EDDY_CONSUMER.get(EDDY_CONSUMER.idFromName("one")) as ConsumerObjectStub).poke();
    return response;
  },
};
