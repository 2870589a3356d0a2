/** A run and a plain job that create jobs for other tenants. Each of those returns the tenant that it got. */
import { AsyncLocalStorage } from "node:async_hooks";
import { createJobs, createQueueObject, queue } from "../../../runtimes/app/workers_mod.ts";

class Model {}

const tenant = new AsyncLocalStorage<string>();
const bills = queue("bills").handle((job) => job.headers.tenant, { keepDone: {} });
const plain = queue("plain").handle((job) => tenant.run("west", () => job.enqueue(bills, 0, { id: "west" })));
const runs = queue("runs").workflow(async (run) => {
  await run.invoke("plain", plain, 0);
  const model = await run.step("load", () => new Proxy(new Model(), {}));
  return [
    await tenant.run("north", () => run.invoke("north", bills, 0)),
    await run.invoke("own", bills, 0),
    await run.step("west", (): Promise<unknown> => jobs.result(bills, "west")),
    await (async () => Object(model).title)().catch((error) => error.name),
  ];
});
const jobs = createJobs({ queues: [runs, plain, bills], headers: () => ({ tenant: tenant.getStore() }) });

export class EddyQueue extends createQueueObject(jobs) {}

export default {
  async fetch() {
    const { id } = await tenant.run("office", () => jobs.enqueue(runs, 0));
    return Response.json(await jobs.result(runs, id));
  },
};
