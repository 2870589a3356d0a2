/** A shop with four partitions: in Durable Objects, or on Redis with a cron. */

import { env } from "cloudflare:workers";
import { createJobs } from "../../../runtimes/app/cloudflare.ts";
import { every, schedules } from "../../../src/schedules/mod.ts";
import { shop } from "./shop.ts";

const { queues, orders, invoices } = shop();
const { A, B, C, D } = env as Record<string, string>;
const jobs = createJobs({
  queues,
  schedules: schedules(every("tick", "1h", invoices, "all")),
  partitions: { a: A, b: B, c: C, d: D },
  log: () => {},
});
const api = jobs.dashboard({ token: "secret" });

export class Queues extends jobs.QueueObject {}

export default {
  scheduled: jobs.scheduled,
  async fetch(request: Request) {
    const [, action, customer = ""] = new URL(request.url).pathname.split("/");
    if (action === "order") {
      await jobs.for(customer).enqueue(orders, customer, { id: customer });
      await jobs.for(customer).signal(orders, customer, "paid", true);
      return Response.json(jobs.for(customer).name);
    }
    if (action === "result")
      return Response.json((await jobs.for(customer).find(orders, customer))?.result ?? null);
    return await api(request);
  },
};
