/** Plays stories on Durable Objects. They share the books, because workerd runs them in this Worker's isolate. */
import {
  DurableObjectBroker,
  type ObjectNamespace,
  queueObject,
} from "../../../../runtimes/cloudflare/mod.ts";
import { workersPlatform } from "../../../../runtimes/platform/cloudflare.ts";
import { workerOf } from "./app.ts";
import { Crowd } from "./crowd.ts";
import { type Story, storyOf } from "./story.ts";

// The objects are defined before the stories arrive. These need every queue.
const crowd = new Crowd(Array.from({ length: 1_000 }, (_, seed) => storyOf(seed, true)));
const io = (ms: number, signal?: AbortSignal): Promise<void> =>
  new Promise((resolve, reject) => {
    setTimeout(resolve, ms);
    signal?.addEventListener("abort", () => reject(signal.reason));
  });

export class Queues extends queueObject({ definition: workerOf({ isDead: false, io }, crowd.setup) }) {}

export default {
  async fetch(request: Request, env: { QUEUES: ObjectNamespace }, ctx: never): Promise<Response> {
    const broker = new DurableObjectBroker({ namespace: env.QUEUES });
    const platform = workersPlatform({ ctx, plan: "paid" });
    return Response.json(await crowd.play((await request.json()) as Story[], broker, platform));
  },
};
