/** An app that names no broker. With the variables `A` and `B`, it has two partitions. */
import { env } from "cloudflare:workers";
import { createJobs, every, queue, schedules } from "../../../runtimes/app/workers_nats.ts";

const done: string[] = [];
const receipts = queue<string>("receipts").handle((job) => void done.push(`receipt ${job.body}`));
const orders = queue<string>("orders").handle(async (job) => {
  done.push(`order ${job.body}`);
  if (job.body === "slow1") await scheduler.wait(200);
  await jobs.for(job.body).enqueue(receipts, job.body);
});
const { A, B } = env as Record<string, string>;
const jobs = createJobs({
  queues: [orders, receipts],
  schedules: schedules(every("report", "1d", receipts, "daily")),
  ...(A && { partitions: { a: A, b: B } }),
});
const dashboard = jobs.dashboard({ token: "secret" });

/** The number of requests that have reached the middle of `/together`. */
let arrived = 0;

async function enqueueInTurn(name: string): Promise<void> {
  for (const n of [1, 2, 3]) await jobs.for(name + n).enqueue(orders, name + n);
}

const routes: Record<string, (name: string) => unknown> = {
  done: () => done.splice(0).sort(),
  one: (name) => jobs.enqueue(receipts, name),
  async slowly(name) {
    for (const n of [1, 2, 3, 4]) await jobs.enqueue(receipts, name + n).then(() => scheduler.wait(100));
  },
  "in-turn": enqueueInTurn,
  async background(name) {
    await enqueueInTurn(name);
    jobs.drainInBackground();
  },
  /** Five requests each keep a connection busy until all of them have one. */
  async together(name) {
    await jobs.enqueue(orders, name);
    arrived += 1;
    do await jobs.counts(orders);
    while (arrived < 5);
  },
  /** Enqueues again when the test has seen the first connection close. */
  async pause(name) {
    await jobs.enqueue(orders, `${name}1`);
    await fetch((env as { GATE: string }).GATE);
    await jobs.enqueue(orders, `${name}2`);
  },
};

export default {
  scheduled: jobs.scheduled,
  async fetch(request: Request): Promise<Response> {
    const [, action = "", name = ""] = new URL(request.url).pathname.split("/");
    const route = routes[action];
    if (route === undefined) return await dashboard(request);
    try {
      return Response.json((await route(name)) ?? null);
    } catch (error) {
      return new Response(String(error), { status: 500 });
    }
  },
};
