/** An app on the free plan whose `wake` is a request. Each job makes one too. */
import { env } from "cloudflare:workers";
import { RedisBroker } from "../../../adapters/redis/mod.ts";
import { createDashboard, createJobs, createQueueObject, queue } from "../../../runtimes/app/workers_mod.ts";

const { SINK, REDIS_URL, REDIS_TOKEN } = env as Record<"SINK" | "REDIS_URL" | "REDIS_TOKEN", string>;
const call = async (path: string) => void (await (await fetch(`${SINK}/${path}`)).text());
const calls = queue<number>("calls").handle(({ body }) => call(`job/${body}`));
const inObject = createJobs({ queues: [calls], wake: () => call("object") });
const jobs = createJobs({
  queues: [calls],
  broker: () => new RedisBroker({ url: REDIS_URL, token: REDIS_TOKEN }),
  wake: (at) => call(`wake/${+at}`),
});
const dashboard = createDashboard(jobs, { token: "secret" });

export class Queues extends createQueueObject(inObject) {}

export default {
  async fetch(request: Request) {
    const { pathname } = new URL(request.url);
    if (pathname === "/drain") return Response.json(await jobs.drain());
    if (pathname === "/object") return Response.json(await inObject.enqueue(calls, -1));
    if (pathname !== "/backlog") return dashboard(request);
    await jobs.enqueueMany(
      calls,
      Array.from({ length: 120 }, (_, body) => ({ body })),
    );
    jobs.drainInBackground();
    return Response.json(null);
  },
};
