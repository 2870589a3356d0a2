/** Faults with keys and unique ids that simulated worlds found in the memory broker. */
import { expect, test } from "bun:test";
import { ACK, ids, idsOf, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import { MemoryBroker } from "../../../adapters/memory.ts";
import type { QueueRules } from "../../../src/broker.ts";

/** A queue on a clock that the test moves. */
async function start(rules: QueueRules = {}) {
  const clock = { ms: 0 };
  const broker = new MemoryBroker({ now: () => clock.ms });
  const queue = broker.queue("work", { leaseMs: 1e6, requestTimeoutMs: 1000, dedupeWindowMs: 1000, rules });
  await queue.open();
  return { clock, queue };
}

test("a job that was ready for long does not bring along the next one of a key with a rate", async () => {
  const { clock, queue } = await start({ perKey: { rate: { jobs: 4, perMs: 1_000 } } });
  await put(queue, ...idsOf("a", 30).map((id) => job(id, { key: "a" })));
  const times: number[] = [];
  for (clock.ms = 5_000; clock.ms < 10_000; clock.ms += 5) {
    const taken = await take(queue);
    for (const _ of taken) times.push(clock.ms);
    await settle(queue, taken, ACK);
  }
  for (const from of times)
    expect(times.filter((at) => at >= from && at < from + 1_000).length).toBeLessThanOrEqual(4);
  // Claims that come a little late do not slow the key down.
  expect(times.length).toBeGreaterThanOrEqual(19);
});

test("a delete by ref removes one job from the line of its key, also if others have the same id", async () => {
  const { queue } = await start({ perKey: { ordered: true } });
  await put(queue, job("first", { key: "a" }), job("same", { key: "a" }), job("same", { key: "a" }));
  const { ref } = await queue.find!("same");
  expect(await queue.changeRefs!("delete", [ref])).toEqual([ref]);
  const [first] = await take(queue);
  await settle(queue, [first!], ACK);
  expect(ids(await take(queue))).toEqual(["same"]);
});

test("workers hear of the room that a cancelled job leaves", async () => {
  const { queue } = await start({ running: 1 });
  await put(queue, "a", "b");
  const held = await take(queue);
  let news = 0;
  await queue.watch!(
    () => {
      news += 1;
    },
    () => {},
  );
  await queue.cancel!("a");
  await queue.settle([{ delivery: held[0]!, verdict: { kind: "release" } }]);
  await new Promise((resolve) => setTimeout(resolve, 0));
  expect(news).toBe(1);
  expect(ids(await take(queue))).toEqual(["b"]);
});
