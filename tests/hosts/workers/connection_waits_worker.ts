/** A Worker whose jobs call a slow service. Its dashboard's clock can be set, so that work is late at once. */
import { env } from "cloudflare:workers";
import { AsyncLocalStorage } from "node:async_hooks";
import { createJobs, queue } from "../../../runtimes/app/workers_nats.ts";

const call = async () => void (await (await fetch(`${env.SINK}/call`)).text());
const queues = Object.entries(JSON.parse(env.QUEUES)).map(([name, { isLocal, requests = 1, ...options }]) =>
  queue(name).handle(
    isLocal
      ? () => new Promise((end) => setTimeout(end, 2_000))
      : () => Promise.all(Array.from({ length: requests }, call)),
    options,
  ),
);
const jobs = createJobs({ queues, ...JSON.parse(env.APP) });
const dashboard = jobs.dashboard();
const shownTime = new AsyncLocalStorage();
const realNow = Date.now;
Date.now = () => shownTime.getStore() || realNow();

export class EddyQueue extends jobs.QueueObject {}

export default {
  async fetch(request) {
    if (new URL(request.url).pathname !== "/call")
      return await shownTime.run(Number(request.headers.get("now")), () => dashboard(request));
    for (const one of queues) await jobs.enqueueMany(one, Array(300).fill({ body: null }));
    return Response.json(Date.now());
  },
  scheduled: () => jobs.drain({ budget: { maxTime: "25s" } }),
};
