/** Tests copies of claims, and copies of jobs. */
import { expect, test } from "bun:test";
import { ACK, ids, idsOf, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import { natsForFile } from "../../support/nats_fixture.ts";

const nats = natsForFile();

test("a copy of a claim returns the jobs that are still held, even if others were settled meanwhile", async () => {
  const queue = await nats.open(nats.name());
  await put(queue, "a");
  const one = await queue.claim({ leaseId: "loop.1", max: 1, waitMs: 0 });
  const waiting = queue.claim({ leaseId: "loop.2", max: 1, waitMs: 5_000 });
  // The first lease that ends.
  await settle(queue, one.deliveries, ACK);
  await put(queue, "b", "c");
  const first = await waiting;
  expect(ids(first.deliveries)).toEqual(["b"]);
  expect(ids((await queue.claim({ leaseId: "loop.2", max: 1, waitMs: 0 })).deliveries)).toEqual(["b"]);
});

test("a copy of a claim with an ended lease returns nothing, even if other ids begin with its id", async () => {
  const queue = await nats.open(nats.name());
  await put(queue, ...idsOf("a", 10));
  const finish = async (leaseId: string) => {
    const { deliveries } = await queue.claim({ leaseId, max: 1, waitMs: 0 });
    await settle(queue, deliveries, ACK);
    return deliveries.length;
  };
  for (const leaseId of ["x.1", "a.b.1", "a.1", "a.b.2", "x.2"]) expect(await finish(leaseId)).toBe(1);
  for (const leaseId of ["x.1", "a.b.1", "a.1", "a.b.2", "x.2"]) expect(await finish(leaseId)).toBe(0);
});

test("a job that is delivered again has its original headers, even if its handler changed them", async () => {
  const queue = await nats.open(nats.name());
  const headers = { kept: "as it was", padded: " exactly " };
  await put(queue, job("a", { headers }), job("b", { headers }));
  const taken = await take(queue);
  for (const one of taken)
    Object.assign(one.headers as Record<string, string>, { kept: "not", "more\r\nX": "y" });
  await settle(queue, taken.slice(0, 1), { kind: "retry", delayMs: 0 });
  await settle(queue, taken.slice(1), { kind: "release" });
  for (const one of await take(queue)) expect({ ...one.headers }).toEqual(headers);
});

test("a delivery can be converted to JSON, and has only the port's fields", async () => {
  const queue = await nats.open(nats.name());
  await put(queue, "a");
  const [taken] = await take(queue);
  expect(JSON.parse(JSON.stringify(taken))).toMatchObject({
    id: "a",
    attempt: 1,
    suspect: false,
    priority: "normal",
  });
  expect(Object.keys(JSON.parse(JSON.stringify(taken))).sort()).toEqual([
    "attempt",
    "body",
    "enqueuedAt",
    "headers",
    "id",
    "leaseId",
    "priority",
    "suspect",
    "token",
  ]);
});
