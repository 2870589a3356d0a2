/** Tests enqueues and signals that share a transaction with the claim after them. */
import { beforeEach, expect, spyOn, test } from "bun:test";
import { waitFor } from "../../../adapters/conformance/signal_steps.ts";
import { ids, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import { ObjectQueues } from "../../../runtimes/cloudflare/objects/queue/stored_queues.ts";
import type { AlarmStorage } from "../../../runtimes/cloudflare/types.ts";
import type { BrokerQueue } from "../../../src/broker.ts";
import { objectStorage } from "./object_storage.ts";

let storage: AlarmStorage;
let queues: ObjectQueues;
let queue: BrokerQueue;

const value = (sql: string) => Object.values(storage.sql.exec(sql).toArray()[0] ?? {})[0];

beforeEach(async () => {
  storage = objectStorage();
  queues = new ObjectQueues(storage, Date.now, () => {});
  queue = queues.broker.queue("jobs", { leaseMs: 60_000, requestTimeoutMs: 60_000, dedupeWindowMs: 0 });
  await queue.open();
});

test("enqueues, a signal and the claim write the buffer once, and keep order and priorities", async () => {
  await put(queue, "woken");
  await settle(queue, await take(queue), waitFor(["go"]));
  using statements = spyOn(storage.sql, "exec");
  queues.connection.expectClaim();
  const calls = [
    put(queue, "a"),
    queue.signal!("woken", "go", "1"),
    put(queue, job("b", { priority: "high" })),
  ];
  await queue.open();
  expect(ids(await take(queue))).toEqual(["b", "a", "woken"]);
  expect(await Promise.all(calls)).toMatchObject([[{ id: "a" }], "delivered", [{ id: "b" }]]);
  expect(statements.mock.calls.filter(([sql]) => sql.includes("INTO eddy_buffer")).length).toBe(1);
});

test("a paused queue takes the job, and the claim gets none", async () => {
  await queue.pause!();
  queues.connection.expectClaim();
  const [, taken] = await Promise.all([put(queue, "a"), take(queue)]);
  expect(taken).toEqual([]);
  expect(await queue.sizes!()).toMatchObject({ ready: 1, held: 0 });
});

test("an enqueue is answered once it is stored, also if no claim comes", async () => {
  queues.connection.expectClaim();
  await put(queue, "a");
  expect(await queue.sizes!()).toMatchObject({ ready: 1 });
});

test("an enqueue that does not fit fails neither the claim nor another enqueue", async () => {
  await put(queue, "a");
  value(`PRAGMA max_page_count = ${value("PRAGMA page_count")}`);
  queues.connection.expectClaim();
  const calls = Promise.allSettled([put(queue, job("large", { body: "x".repeat(50_000) })), put(queue, "b")]);
  expect(ids(await take(queue))).toEqual(["a", "b"]);
  expect((await calls).map(({ status }) => status)).toEqual(["rejected", "fulfilled"]);
  expect(await queue.sizes!()).toMatchObject({ ready: 0, held: 2 });
});
