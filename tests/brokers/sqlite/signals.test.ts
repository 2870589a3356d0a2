/** Tests signals and children where SQLite has its own ways: slices, shared ids, rows and the outbox. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { invoke, ref, signalsOf, stateOf, waitFor } from "../../../adapters/conformance/signal_steps.ts";
import {
  ACK,
  counts,
  DEAD,
  ids,
  idsOf,
  job,
  put,
  settle,
  take,
} from "../../../adapters/conformance/steps.ts";
import { durableObjectSqlite } from "../../../adapters/sqlite/connection/durable_object_driver.ts";
import { enqueueSync, SqliteBroker } from "../../../adapters/sqlite/mod.ts";
import { ObjectQueues } from "../../../runtimes/cloudflare/objects/queue/stored_queues.ts";
import type { AlarmStorage } from "../../../runtimes/cloudflare/types.ts";
import { type Broker, type BrokerQueue, ENDED_KNOWN_MS, GONE, type QueueRules } from "../../../src/broker.ts";
import { queue as declare } from "../../../src/mod.ts";
import { objectStorage } from "../../hosts/workers/object_storage.ts";

const EMPTY = { ready: 0, delayed: 0, held: 0, dead: 0 };
let storage: AlarmStorage;
let broker: Broker;
let queue: BrokerQueue;
let nowMs: number;

async function open(name: string, rules: QueueRules = {}, on = broker) {
  const opened = on.queue(name, { leaseMs: 1000, requestTimeoutMs: 60_000, dedupeWindowMs: 0, rules });
  await opened.open();
  return opened;
}

const rowsIn = (from: string) => storage.sql.exec(`SELECT 1 FROM ${from}`).toArray().length;
const latest = (id: string) => job(id, { dedupe: true, unique: "latest" });

/** Lets the next job wait for new children in its own queue. */
async function spawn(...children: string[]) {
  const held = await take(queue, 1);
  await settle(queue, held, invoke(ref(queue, held[0]!.id), ...children.map((id) => ref(queue, id))));
}

beforeEach(async () => {
  nowMs = Date.now();
  storage = { ...objectStorage(), setAlarm: async () => {} };
  broker = new SqliteBroker({ database: durableObjectSqlite(storage), wallNow: () => nowMs });
  queue = await open("jobs");
});

afterEach(() => {
  const buffered = rowsIn("eddy_buffer, json_each(contents, '$.jobs') WHERE value ->> 'mailbox' IS NOT NULL");
  expect(rowsIn("eddy_mailboxes")).toBe(rowsIn("eddy_jobs WHERE mailbox IS NOT NULL") + buffered);
});

test("a wait without names or children needs no mailbox", async () => {
  await put(queue, "a");
  await settle(queue, await take(queue), waitFor([]));
  expect([await stateOf(queue, "a"), rowsIn("eddy_mailboxes")]).toEqual(["delayed", 0]);
});

test("signals leave no row, however their job ends", async () => {
  const all = ["acked", "cancelled", "dead", "moved"];
  await put(queue, ...all);
  const held = await take(queue, 3);
  for (const id of all) await queue.signal!(id, "go", "1");
  await queue.cancel!("cancelled");
  await settle(queue, held.slice(0, 2), ACK);
  await settle(queue, held.slice(2), DEAD);
  await queue.clear!(["dead"]);
  await queue.moveOut!(0, (await queue.moveOut!(1))?.id);
  expect([rowsIn("eddy_mailboxes"), await queue.signal!("acked", "go", "1")]).toEqual([0, "ended"]);
  nowMs += ENDED_KNOWN_MS;
  await put(queue, "later");
  expect(rowsIn("eddy_seen WHERE kind = 'ended'")).toBe(0);
});

test.each(["stays", "is cleared", "is dropped for a newer one", "expires"])(
  "a kept job with signals is known as ended for a day, if it %s",
  async (fate) => {
    const keep = { forMs: fate === "expires" ? 1 : ENDED_KNOWN_MS, most: 1 };
    await put(queue, "a");
    await queue.signal!("a", "go", "1");
    await settle(queue, await take(queue), { kind: "ack", keep });
    if (fate === "is cleared") await queue.clear!(["done"]);
    if (fate === "is dropped for a newer one") {
      await put(queue, "b");
      await settle(queue, await take(queue), { kind: "ack", keep });
    }
    expect(rowsIn("eddy_seen WHERE kind = 'ended'")).toBe(fate === "stays" ? 0 : 1);
    nowMs += ENDED_KNOWN_MS - 1;
    expect(await queue.signal!("a", "go", "1")).toBe("ended");
    nowMs += 1;
    expect(await queue.signal!("a", "go", "1")).toBe("unknown");
  },
);

test("a cancel reaches the last of 3,000 generations", async () => {
  await put(queue, "root");
  for (const id of idsOf("child", 3_000)) await spawn(id);
  await queue.cancel!("root");
  expect(await counts(queue)).toMatchObject(EMPTY);
});

test("a clear of several slices counts each job, and no woken parent escapes it", async () => {
  await put(queue, "a", "b", "c");
  for (const parent of ["a", "b", "c"]) await spawn(...idsOf(parent, 700));
  expect(await queue.clear!(["ready", "delayed"])).toBe(2_103);
  expect(await counts(queue)).toMatchObject(EMPTY);
});

test("clearing a delayed child spares its parent, which only its key's rate delays", async () => {
  queue = await open("paced", { perKey: { rate: { jobs: 1, perMs: 60_000 } } });
  await put(queue, job("parent", { key: "k" }));
  await spawn("child");
  await settle(queue, await take(queue), waitFor([]));
  await queue.runNow!("parent");
  expect([await queue.clear!(["delayed"]), await stateOf(queue, "parent")]).toEqual([1, "delayed"]);
});

test("a held child that is cancelled answers once", async () => {
  await put(queue, "parent");
  await spawn("child");
  const held = await take(queue);
  await queue.cancel!("child");
  await settle(queue, held, ACK);
  expect(await signalsOf(queue, "parent")).toEqual([["child", GONE]]);
});

test.each([
  ["enqueue", () => put(queue, latest("parent"))],
  ["enqueueSync", () => enqueueSync(storage, declare("jobs"), {}, { id: "parent", unique: "latest" })],
])("%s cancels the children of a replaced job, and the new one has no signals", async (_, replace) => {
  await put(queue, latest("parent"));
  await spawn("child");
  await replace();
  expect([await signalsOf(queue, "parent"), ids(await take(queue))]).toEqual([[], ["parent"]]);
});

test("enqueueSync cancels children in another object, which sends no reply", async () => {
  const here = new ObjectQueues(storage, Date.now, () => {});
  const there = new ObjectQueues(objectStorage(), Date.now, () => {});
  const [parents, children] = [await open("jobs", {}, here.broker), await open("other", {}, there.broker)];
  const route = { source: "jobs", target: "other" };
  const relay = () => there.receive({ ...route, sender: "here", entries: here.outbox.oldest(route, nowMs) });
  await put(parents, latest("parent"));
  await settle(parents, await take(parents), invoke(ref(parents, "parent"), ref(children, "child")));
  relay();
  expect(await stateOf(children, "child")).toBe("ready");
  enqueueSync(storage, declare("jobs"), {}, { id: "parent", unique: "latest" });
  relay();
  expect([await stateOf(children, "child"), there.outbox.routes()]).toEqual(["absent", []]);
});

test("an answer reaches its parent, not the next job with that id", async () => {
  const parent = job("parent", { dedupe: true, unique: "untilStarted" });
  await put(queue, parent);
  const first = await take(queue);
  await put(queue, parent);
  await take(queue);
  await settle(queue, first, invoke(ref(queue, "parent"), ref(queue, "child")));
  await queue.cancel!("child");
  expect(await take(queue)).toMatchObject([{ id: "parent", signals: [["child", GONE]] }]);
});

test("a second signal does not let a job skip its key's rate", async () => {
  queue = await open("paced", { perKey: { rate: { jobs: 1, perMs: 60_000 } } });
  await put(queue, job("a", { key: "k" }));
  await settle(queue, await take(queue), waitFor(["one", "two"]));
  for (const name of ["one", "two"]) await queue.signal!("a", name, "");
  expect(await take(queue)).toEqual([]);
  nowMs += 70_000;
  expect((await take(queue))[0]?.signals).toHaveLength(2);
});

test("signals count towards the bytes of a claim", async () => {
  await put(queue, "a", "b");
  for (const id of ["a", "b"]) await queue.signal!(id, "go", "x".repeat(60_000));
  const { deliveries } = await queue.claim({ leaseId: "lease", max: 2, maxBytes: 100_000, waitMs: 0 });
  expect(ids(deliveries)).toEqual(["a"]);
});
