/**
 * The template `workers-redis` and a consumer object, with routes for the meter.
 *
 * @module
 */
import template from "measured-template";
import { RedisBroker } from "../../adapters/redis/mod.ts";
import {
  type ConsumerObjectStub,
  consumerObject,
  type InvocationContext,
} from "../../runtimes/cloudflare/mod.ts";
import { type MeteredNamespace, metered, pass, skipMinute } from "./metered_object.ts";
import definition, { type App, progress } from "./worker.ts";

interface Env {
  readonly APP: App;
  readonly EDDY_BROKER: string;
  readonly EDDY_BROKER_TOKEN: string;
  readonly EDDY_QUEUE: { get(id: unknown): ConsumerObjectStub } & MeteredNamespace;
}

export const Metered = metered(
  consumerObject<Env>({
    definition,
    broker: (env) => new RedisBroker({ url: env.EDDY_BROKER, token: env.EDDY_BROKER_TOKEN }),
  }),
);

async function poke(consumer: ConsumerObjectStub): Promise<void> {
  await consumer.poke();
  while ((await consumer.status()).draining) await new Promise((resolve) => setTimeout(resolve, 5));
}

export default {
  async fetch(request: Request, env: Env, ctx: InvocationContext): Promise<Response> {
    const { pathname, searchParams } = new URL(request.url);
    if (pathname === "/minute") return Response.json(skipMinute());
    const { EDDY_QUEUE: objects } = env;
    const before = progress.ran;
    if (pathname === "/cron")
      await template.scheduled({ cron: "* * * * *", scheduledTime: Date.now() }, env, ctx);
    else if (pathname === "/poke") await poke(objects.get(objects.idFromName("consumer")));
    else if (pathname === "/pass") await pass(objects, "consumer", searchParams);
    else return await template.fetch(request, env, ctx);
    return Response.json(progress.ran - before);
  },
};
