/** A Worker whose requests belong to tenants. Its jobs run in objects if those are bound, and else in drains. */

import { env } from "cloudflare:workers";
import { AsyncLocalStorage } from "node:async_hooks";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { createJobs } from "../../../runtimes/app/cloudflare.ts";
import { tenantApp } from "./tenants.ts";

const tenant = new AsyncLocalStorage<string>();
const hasObjects = "EDDY_QUEUE" in (env as object);
let memory: MemoryBroker | undefined;
const broker = (): MemoryBroker =>
  (memory ??= Object.assign(new MemoryBroker({ now: () => Date.now() }), { close: async () => {} }));
const { jobs, seen, request } = tenantApp(tenant, (options) =>
  createJobs({ ...options, plan: "paid", ...(!hasObjects && { broker }) }),
);

export const { QueueObject } = jobs;

export default {
  async fetch({ url }: Request): Promise<Response> {
    const index = Number(new URL(url).pathname.slice(1));
    if (index >= 0) await request(index, () => index % 99 === 0 && jobs.drainInBackground());
    else if (!hasObjects) await tenant.run("cron", () => jobs.drain());
    return Response.json(seen);
  },
};
