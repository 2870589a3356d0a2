/** An order whose undo enqueues a refund with the customer's key, and a refund that enqueues a receipt. */
import { createJobs, createQueueObject, queue } from "../../../runtimes/app/workers_mod.ts";

const key = "ada";
const receipts = queue("receipts").handle(() => {});
const refunds = queue("refunds").handle(
  async (): Promise<void> => void (await jobs.enqueue(receipts, 0, { id: "receipt", key, delay: "1h" })),
  { keepDone: {} },
);
const orders = queue("orders").workflow(async (run): Promise<void> => {
  await run.step("charge", () => {}, { undo: () => jobs.enqueue(refunds, 0, { id: "refund", key }) });
  await run.sleep("ship", "1 day");
});
const jobs = createJobs({ queues: [orders, refunds, receipts] });

export class EddyQueue extends createQueueObject(jobs) {}

export default {
  async fetch(request: Request) {
    const calls = {
      "/order": () => jobs.enqueue(orders, 0, { key }),
      "/orders": () => jobs.counts(orders),
      "/cancel": () => jobs.bulk("cancel", { key }),
      "/refund": async () => (await jobs.find(refunds, "refund"))?.state ?? null,
    };
    return Response.json(await Reflect.get(calls, new URL(request.url).pathname)());
  },
};
