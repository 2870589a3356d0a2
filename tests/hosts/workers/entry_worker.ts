/** A Worker on `eddy/workers`. Its variable OPTIONS has more options of `createJobs`. */
import { env } from "cloudflare:workers";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { createDashboard, createJobs, createQueueObject } from "../../../runtimes/app/workers_mod.ts";
import { dashboard as files } from "../../../src/http/dashboard/mod.ts";
import { queue } from "../../../src/mod.ts";

const { OPTIONS, API } = env as { OPTIONS: string; API?: string };
/** The `fetch` that an SDK would have kept. */
const kept = fetch;
let ran = 0;
const calls = queue<string>("calls").handle(async (job) => {
  if (job.body !== "") for (const send of [kept, fetch, job.fetch.bind(job)]) await send(job.body);
  ran += 1;
});

let onClose = () => {};
let memory: MemoryBroker | undefined;
/** Outlives its invocation, so that a later one can drain it. */
const broker = () =>
  (memory ??= Object.assign(new MemoryBroker({ now: Date.now }), { close: async () => onClose() }));

const jobs = createJobs({ queues: [calls], ...(API && { broker }), ...JSON.parse(OPTIONS) });
const routes: Record<string, (request: Request) => Promise<Response>> = {
  admin: createDashboard(jobs, { basePath: "/admin" }),
  embedded: createDashboard(jobs, { basePath: "/embedded", files }),
  async counted() {
    await jobs.enqueue(calls, API as string);
    return Response.json({ requests: (await jobs.drain()).requests, isPatched: fetch === kept });
  },
  async background() {
    for (let count = 0; count < 10; count++) await jobs.enqueue(calls, "");
    jobs.drainInBackground();
    // The drain closes its broker when it has ended.
    await new Promise<void>((resolve) => {
      onClose = () => ran > 0 && resolve();
    });
    return Response.json(ran);
  },
  ran: async () => Response.json(ran),
};

export class Queues extends createQueueObject(jobs) {}

export default {
  fetch: (request: Request) => routes[new URL(request.url).pathname.split("/")[1] as string]?.(request),
};
