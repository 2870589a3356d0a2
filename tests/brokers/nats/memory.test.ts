/** Tests memory: enqueued jobs are not kept, and neither is a batch while one of its jobs runs for long. */
import { heapStats } from "bun:jsc";
import { expect, test } from "bun:test";
import { ACK, ids, idsOf, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import type { Delivery } from "../../../src/broker.ts";
import { natsForFile } from "../../support/nats_fixture.ts";

const nats = natsForFile();

const BODY_BYTES = 60_000;
const BATCH = 16;
const CLAIMS = 50;

const grownBy = (from: number): number => {
  Bun.gc(true);
  return process.memoryUsage().external - from;
};

test("a producer keeps no data about enqueued jobs", async () => {
  const queue = await nats.open(nats.name());
  const objects = (): number => {
    Bun.gc(true);
    return heapStats().objectCount;
  };
  const enqueue = async (prefix: string) => {
    for (const id of idsOf(prefix, 10)) {
      await Promise.all(idsOf(`${id}-`, 300).map((one) => put(queue, job(one, { dedupe: true }))));
    }
  };
  await enqueue("warm-up-");
  const before = objects();
  await enqueue("a");
  // Values on the stack are not collected at once.
  const deadline = performance.now() + 10_000;
  while (objects() - before > 1_000 && performance.now() < deadline) await Bun.sleep(10);
  expect(objects() - before).toBeLessThan(1_000);
});

test("if one job of a batch keeps running, only that job stays in memory after its first renewal", async () => {
  const queue = await nats.open(nats.name());
  const body = (id: string) => id.padEnd(BODY_BYTES, "x");
  for (let claims = 0; claims < CLAIMS; claims++) {
    await put(queue, ...idsOf(`a${claims}-`, BATCH).map((id) => job(id, { body: body(id) })));
  }
  const before = grownBy(0);
  const running: Delivery[] = [];
  for (let claims = 0; claims < CLAIMS; claims++) {
    const [one, ...others] = await take(queue, BATCH);
    running.push(one as Delivery);
    await settle(queue, others, ACK);
  }
  expect(await queue.renew(running.map(({ leaseId }) => leaseId))).toEqual(running.map(() => "held"));
  // All jobs together have 48 MB, once as bytes and once as text.
  const most = 4 * CLAIMS * BODY_BYTES;
  const deadline = performance.now() + 10_000;
  while (grownBy(before) > most && performance.now() < deadline) await Bun.sleep(10);
  expect(grownBy(before)).toBeLessThan(most);
  // Each job is copied, and its original is ended.
  await settle(queue, running, { kind: "release" });
  const again = await take(queue, CLAIMS);
  expect(ids(again)).toEqual(ids(running));
  for (const one of again) expect(one.body === body(one.id)).toBe(true);
  expect(await settle(queue, again, ACK)).toEqual(again.map(() => "done"));
  expect(await queue.sizes?.()).toMatchObject({ ready: 0, held: 0 });
});

test("changing the returned list of deliveries does not affect the lease", async () => {
  const queue = await nats.open(nats.name());
  await put(queue, ...idsOf("a", 3));
  const list = (await take(queue, 3, "spoiled")) as Delivery[];
  const [first] = list.splice(0, 2);
  expect(ids(await take(queue, 3, "spoiled"))).toEqual(idsOf("a", 3));
  expect(await settle(queue, [{ ...(first as Delivery) }], ACK)).toEqual(["done"]);
  expect(ids(await take(queue, 3, "spoiled"))).toEqual(["a2", "a3"]);
});
