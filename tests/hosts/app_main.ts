/** Serves three tenants' requests with the built package and `EDDY_BROKER`. Prints what their jobs saw. */
import { AsyncLocalStorage } from "node:async_hooks";
import { setTimeout } from "node:timers/promises";

const built = new URL("../../dist/joined/runtimes/app/mod.js", import.meta.url).href;
const { createJobs, PermanentError, queue }: typeof import("../../runtimes/app/mod.ts") = await import(built);

const tenant = new AsyncLocalStorage<string>();
const seen: string[] = [];
const name = crypto.randomUUID();
const mails = queue<string>(`mails-${name}`).handle(({ body, headers }) => {
  seen.push(`${body}: stored as ${headers.tenant}, sees ${tenant.getStore()}`);
});
const orders = queue<string>(`orders-${name}`).workflow(async (run) => {
  const helper = (async () => {
    await run.step("fail", () => Promise.reject(new PermanentError("no")));
  })();
  await run.sleep("wait", "100ms");
  await helper.catch(() => run.step("mail", async () => void (await jobs.enqueue(mails, run.body))));
});
const jobs = createJobs({
  queues: [orders, mails],
  headers: () => ({ tenant: tenant.getStore() }),
  log: () => {},
});

for (const [index, own] of ["a", "b", "c"].entries())
  await tenant.run(own, async () => {
    await jobs.enqueue(orders, own);
    while (seen.length <= index) await Promise.all([jobs.drain(), setTimeout(20)]);
  });
await jobs.close();
console.log(JSON.stringify(seen));
