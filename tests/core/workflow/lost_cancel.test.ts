/** A failover comes in the middle of a cancel. `lost_writes.test.ts` has the real servers. */
import { expect, test } from "bun:test";
import { wrapQueue } from "../../../adapters/kit/wrap_queue.ts";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";

test("a run whose cancel reaches only its child is cancelled too, and does not fail", async () => {
  const broker = new MemoryBroker({ now: Date.now });
  const open = broker.queue.bind(broker);
  let signals = 0;
  broker.queue = (name, settings) => {
    const inner = open(name, settings);
    const signal = async (...args) => {
      signals += 1;
      if (signals === 1) return "delivered"; // Confirmed, and then lost.
      if (signals === 2) await Bun.sleep(1_100);
      return inner.signal(...args);
    };
    return wrapQueue(inner, () => ({ signal }));
  };
  const labels = queue("labels").workflow((run) => run.waitFor("printed"));
  const orders = queue("orders").workflow(async (run) => {
    await run.step("pack", () => {}, { undo() {} });
    await run.invoke("label", labels, null);
  });
  const jobs = createJobs({ queues: [orders, labels], broker: () => broker, log() {} });
  const { id } = await jobs.enqueue(orders, null);
  await jobs.drain();

  await jobs.cancel(orders, id);
  await jobs.drain();
  const { status, reason } = (await jobs.find(orders, id)).run;
  await jobs.close();
  expect({ status, reason }).toEqual({ status: "cancelled" });
});
