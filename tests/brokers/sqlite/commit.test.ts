/** Tests commits where SQLite has its own ways: rows, watchers, the outbox, and oversized jobs. */
import { beforeEach, expect, test } from "bun:test";
import { ref, stateOf } from "../../../adapters/conformance/signal_steps.ts";
import {
  DEAD,
  ids,
  idsOf,
  job,
  put,
  RELEASE,
  settle,
  take,
  takeOne,
} from "../../../adapters/conformance/steps.ts";
import { durableObjectSqlite } from "../../../adapters/sqlite/connection/durable_object_driver.ts";
import { SqliteBroker } from "../../../adapters/sqlite/mod.ts";
import { DueRecords } from "../../../runtimes/cloudflare/objects/queue/due_records.ts";
import { ObjectQueues } from "../../../runtimes/cloudflare/objects/queue/stored_queues.ts";
import type { AlarmStorage } from "../../../runtimes/cloudflare/types.ts";
import type { Broker, BrokerQueue } from "../../../src/broker.ts";
import { objectStorage } from "../../hosts/workers/object_storage.ts";
import { until } from "../../support/until.ts";

const SAVE = { kind: "save", saved: "+", isAppended: true } as const;
const WEEK_MS = 7 * 86_400_000;
let storage: AlarmStorage;
let queue: BrokerQueue;
let nowMs: number;
let outgoing: number;
let object: ObjectQueues;

async function open(broker: Broker, name = "jobs") {
  const opened = broker.queue(name, { leaseMs: 1000, requestTimeoutMs: 60_000, dedupeWindowMs: 1000 });
  await opened.open();
  return opened;
}

const value = (sql: string) => Object.values(storage.sql.exec(sql).toArray()[0] ?? {})[0];
const followUp = (name: string, id: string) => ({ queue: name, job: job(id), dedupeWindowMs: 0 });
const ignore = () => {};

beforeEach(async () => {
  nowMs = 1_700_000_000_000;
  outgoing = 0;
  storage = objectStorage();
  object = new ObjectQueues(
    storage,
    () => nowMs,
    () => outgoing++,
  );
  queue = await open(object.broker);
});

test("only a record that changes the first due time wakes the watches", async () => {
  await put(queue, "a");
  const delivery = await takeOne(queue);
  const dueMs = () => object.dueMs(nowMs, (_queue, records) => records.dueInMs).get("jobs");
  expect(dueMs()).toBe(1000);
  let wakes = 0;
  const watch = await queue.watch!(() => wakes++, ignore);
  const write = async (name: string, dueInMs?: number) => {
    await queue.settle([
      { delivery, verdict: { ...SAVE, writes: [{ name, version: "1", value: "", dueInMs }] } },
    ]);
    return [wakes, dueMs()];
  };
  expect(await write("first", 500)).toEqual([1, 500]);
  expect(await write("plain")).toEqual([1, 500]);
  expect(await write("later", 700)).toEqual([1, 500]);
  expect(await write("first")).toEqual([2, 700]);
  await watch.close();
});

test.each([SAVE, DEAD, RELEASE])("the outbox gets the jobs and messages of a $kind", async (verdict) => {
  await put(queue, "a");
  const messages = [{ queue: "other", id: "p", kind: "cancel" } as const];
  const enqueue = [followUp("other", "b")];
  await queue.settle([{ delivery: await takeOne(queue), verdict: { ...verdict, enqueue, messages } }]);
  expect(outgoing).toBe(2);
  const entries = object.outbox.oldest({ source: "jobs", target: "other" }, nowMs);
  expect(entries).toMatchObject([{ job: { id: "b" } }, { toJob: { id: "p" } }]);
});

test("a watch learns of each signal to a held job once, however it arrives", async () => {
  await put(queue, "a", "beside");
  await queue.signal!("a", "early", "1");
  const notified: string[] = [];
  const watch = await queue.watch!(ignore, ignore, (id) => notified.push(id));
  await take(queue);
  const other = await open(
    new SqliteBroker({ database: durableObjectSqlite(storage), wallNow: () => nowMs }),
  );
  const toJob = {
    ...ref(queue, "a"),
    kind: "answer",
    value: "1",
    sender: { queue: "other", id: "c" },
  } as const;
  const batch = {
    sender: "other",
    source: "other",
    target: "jobs",
    entries: [{ seq: 1, waitedMs: 0, toJob }],
  };
  const ways = [
    () => queue.signal!("a", "own", "1"),
    () => other.signal!("a", "other", "1"),
    () => object.receive(batch),
  ];
  for (const [before, send] of ways.entries()) {
    await send();
    await until("the watch is notified", () => notified.length > before);
    await put(other, `unrelated-${before}`);
  }
  expect(notified).toEqual(["a", "a", "a"]);
  await watch.close();
});

test("ids that are kept for days stay out of the buffer, and later enqueues delete them", async () => {
  const jobsOf = (prefix: string) => idsOf(prefix, 100).map((id) => job(id, { dedupe: true }));
  await put(queue, ...jobsOf("kept"));
  await settle(queue, await take(queue, 100), { kind: "ack", keepIdMs: WEEK_MS });
  expect([value("SELECT count(*) FROM eddy_seen"), value("SELECT count(*) FROM eddy_buffer")]).toEqual([
    100, 1,
  ]);
  nowMs += WEEK_MS;
  await put(queue, ...jobsOf("later"));
  expect(value("SELECT count(*) FROM eddy_seen")).toBe(0);
});

test("a dead letter that outgrows its row still adds its jobs and sends its messages", async () => {
  const { exec } = storage.sql;
  // Bun cannot lower SQLite's limit, so this stands in for that of workerd.
  storage.sql.exec = (query, ...bindings) => {
    if (bindings.some((one) => String(one).length > 2_200_000)) throw new Error("string or blob too big");
    return exec(query, ...bindings);
  };
  await put(queue, "a", job("child", { delayMs: WEEK_MS }));
  const messages = [{ ...ref(queue, "child"), kind: "cancel" } as const];
  const enqueue = [followUp("jobs", "failure")];
  const verdict = { ...DEAD, saved: "x".repeat(2_300_000), enqueue, messages };
  const { warnings } = await queue.exchange!({
    settle: [{ delivery: await takeOne(queue), verdict }],
    renew: [],
  });
  expect(warnings).toMatchObject([{ jobId: "a" }]);
  expect([await stateOf(queue, "a"), await stateOf(queue, "child")]).toEqual(["dead", "absent"]);
  expect(ids(await take(queue))).toEqual(["failure"]);
});

test("a record that stays due starts ever fewer drains, and at least one each hour", () => {
  const records = new DueRecords();
  const pauseAfter = (overdueMs: number) => {
    records.draining(["jobs"], nowMs + overdueMs);
    return records.drainAt("jobs", nowMs) - nowMs - overdueMs;
  };
  expect(records.drainAt("jobs", nowMs)).toBe(nowMs);
  expect([-500, 1000, 60_000, WEEK_MS].map(pauseAfter)).toEqual([500, 1000, 60_000, 3_600_000]);
});
