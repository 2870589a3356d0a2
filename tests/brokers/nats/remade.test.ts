/**
 * Tests JetStream's streams and consumers that are deleted, created again or changed under a running worker.
 */
import { expect, test } from "bun:test";
import { ACK, DEAD, ids, leaseId, put, settle, take } from "../../../adapters/conformance/steps.ts";
import type { BrokerQueue, Delivery } from "../../../src/broker.ts";
import { natsForFile } from "../../support/nats_fixture.ts";

const nats = natsForFile();

/** Claims until a job comes. A deleted consumer is noticed by a claim without a response. */
async function takeAtLast(queue: BrokerQueue): Promise<readonly Delivery[]> {
  const deadline = performance.now() + 10_000;
  for (;;) {
    const taken = (await queue.claim({ leaseId: leaseId(), max: 10, waitMs: 500 })).deliveries;
    if (taken.length > 0) return taken;
    if (performance.now() > deadline) throw new Error("Waited ten seconds in vain for a job");
  }
}

test("in a new stream with the same sequence, a job is not confused with a held one of the old stream", async () => {
  const name = nats.name();
  const queue = await nats.open(name);
  await put(queue, "old");
  const old = await take(queue);
  await nats.operator.api(`STREAM.DELETE.EDDY_JOBS_${name}`);
  const other = await nats.open(name);
  await put(other, "new");
  expect(ids(await takeAtLast(queue))).toEqual(["new"]);
  // The job that was lost with its stream must not end the one that has its sequence now.
  expect(await settle(queue, old, ACK)).toEqual(["lost"]);
  expect(await other.sizes?.()).toMatchObject({ ready: 0, held: 1 });
});

test("in a new stream with the same sequence, a dead letter is not confused with one of the old stream", async () => {
  const name = nats.name();
  const queue = await nats.open(name);
  for (const id of ["old", "new"]) {
    await queue.open();
    await put(queue, id);
    expect(await settle(queue, await takeAtLast(queue), DEAD)).toEqual(["done"]);
    await nats.operator.api(`STREAM.DELETE.EDDY_JOBS_${name}`);
  }
  expect((await queue.peek?.("dead", 10))?.map(({ id }) => id)).toEqual(["old", "new"]);
});

/** Changes the consumer of normal jobs, as an operator could. */
async function change(name: string, changes: object): Promise<void> {
  const path = `EDDY_JOBS_${name}.eddy_normal`;
  const { config } = await nats.operator.api<{ config: object }>(`CONSUMER.INFO.${path}`);
  const body = { stream_name: `EDDY_JOBS_${name}`, config: { ...config, ...changes } };
  expect((await nats.operator.api(`CONSUMER.DURABLE.CREATE.${path}`, body)).error).toBeUndefined();
}

/**
 * Returns the queues of two workers. The second one checked the consumer more than a second ago, so it checks
 * again.
 */
async function twoWorkers(name: string): Promise<readonly [BrokerQueue, BrokerQueue]> {
  const settings = { leaseMs: 5_000, requestTimeoutMs: 500 };
  let aheadMs = 0;
  const one = await nats.open(name, {}, settings);
  const two = await nats.open(name, { now: () => performance.now() + aheadMs }, settings);
  expect(await take(two)).toEqual([]);
  aheadMs = 1_000;
  return [one, two];
}

test("an ack_wait that was lowered under running workers is raised again when a held job is delivered twice", async () => {
  const name = nats.name();
  const [one, two] = await twoWorkers(name);
  await change(name, { ack_wait: 100e6 });
  await put(one, "a");
  // The first one notices the short `ack_wait` itself, because it has not checked yet.
  expect(ids(await takeAtLast(one))).toEqual(["a"]);
  await change(name, { ack_wait: 100e6 });
  expect(ids(await takeAtLast(two))).toEqual(["a"]);
  expect(await take(two)).toEqual([]);
  const { config } = await nats.operator.consumer(`EDDY_JOBS_${name}`, "eddy_normal");
  expect(config.ack_wait).toBe(5_000e6);
});

test("a max_deliver is also refused by a running worker, once it notices", async () => {
  const name = nats.name();
  const [one, two] = await twoWorkers(name);
  await put(one, "a");
  await takeAtLast(one);
  await change(name, { ack_wait: 100e6, max_deliver: 3 });
  await takeAtLast(two);
  await expect(take(two)).rejects.toThrow("has a max_deliver of 3, after which the server gives up a job");
});
