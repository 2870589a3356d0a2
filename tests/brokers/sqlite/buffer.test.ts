// needs: slow
/** Tests the buffer of a Durable Object at its limits, and with rollbacks and evictions. */
import { beforeEach, expect, test } from "bun:test";
import { waitFor } from "../../../adapters/conformance/signal_steps.ts";
import { ACK, drain, ids, idsOf, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import { durableObjectSqlite } from "../../../adapters/sqlite/connection/durable_object_driver.ts";
import { enqueueSync, SqliteBroker } from "../../../adapters/sqlite/mod.ts";
import type { AlarmStorage } from "../../../runtimes/cloudflare/types.ts";
import type { BrokerQueue, Delivery } from "../../../src/broker.ts";
import { queue as declare } from "../../../src/mod.ts";
import { objectStorage } from "../../hosts/workers/object_storage.ts";

let storage: AlarmStorage;
let queue: BrokerQueue;
let nowMs: number;

/** Opens the queue with nothing in memory. */
async function restart() {
  storage = { ...storage, setAlarm: async () => {} };
  const broker = new SqliteBroker({ database: durableObjectSqlite(storage), wallNow: () => nowMs });
  queue = broker.queue("jobs", { leaseMs: 1000, requestTimeoutMs: 60_000, dedupeWindowMs: 600_000 });
  await queue.open();
}

const append = (held: readonly Delivery[], saved: string) =>
  queue.settle(held.map((delivery) => ({ delivery, verdict: { kind: "save", saved, isAppended: true } })));
const value = (sql: string) => Object.values(storage.sql.exec(sql).toArray()[0] ?? {})[0];
const bufferLength = () => value("SELECT length(contents) FROM eddy_buffer WHERE n = 1");

beforeEach(async () => {
  nowMs = 1_700_000_000_000;
  storage = objectStorage();
  await restart();
});

test("a buffered job survives an eviction with its request, lease, attempt and saved text", async () => {
  const sent = job("a", { body: new Uint8Array([0, 255]) });
  await queue.enqueue("request", [sent]);
  await restart();
  await queue.enqueue("request", [sent]);
  await append(await take(queue), "1");
  await restart();
  expect(await take(queue)).toEqual([]);
  expect(value("SELECT count(*) FROM eddy_jobs")).toBe(0);
  nowMs += 1000;
  expect(await take(queue)).toMatchObject([{ body: sent.body, attempt: 2, suspect: true, saved: "1" }]);
});

test.each([0, 5000])(
  "the application's rollback undoes an enqueue with a delay of %d ms",
  async (delayMs) => {
    await put(queue, "kept");
    const fail = () => {
      enqueueSync(storage, declare("jobs"), {}, { delay: delayMs });
      throw new Error("Sold out");
    };
    expect(() => storage.transactionSync(fail)).toThrow("Sold out");
    expect(await queue.sizes!()).toMatchObject({ ready: 1, delayed: 0 });
    expect(ids(await drain(queue))).toEqual(["kept"]);
  },
);

test("an enqueue that does not fit leaves nothing, and the accepted jobs run", async () => {
  await put(queue, "kept");
  value(`PRAGMA max_page_count = ${value("PRAGMA page_count")}`);
  await expect(put(queue, job("large", { body: "x".repeat(50_000) }))).rejects.toThrow();
  expect(ids(await drain(queue))).toEqual(["kept"]);
});

test("requests and leases that overflow are remembered, and the buffer stays small", async () => {
  const all = idsOf("a", 6_300);
  const deliveries = [];
  for (const id of all) {
    await queue.enqueue(id, [job(id)]);
    deliveries.push(...(await take(queue, 1)));
  }
  await restart();
  expect(bufferLength()).toBeLessThan(32_000);
  for (const id of all) await queue.enqueue(id, [job(id)]);
  expect(await queue.sizes!()).toMatchObject({ ready: 0, held: 6_300 });
  for (const one of deliveries) expect(await settle(queue, [one], ACK)).toEqual(["done"]);
  await restart();
  expect(new Set(await settle(queue, deliveries.slice(-200), ACK))).toEqual(new Set(["done"]));
  nowMs += 600_000;
  await put(queue, "last");
  expect(ids(await drain(queue))).toEqual(["last"]);
  expect(bufferLength()).toBeLessThan(500);
  expect(value("SELECT count(*) FROM eddy_buffer")).toBe(1);
});

test("a cancel frees one id of a page, and the others stay taken", async () => {
  const jobs = idsOf("a", 100).map((id) => job(id, { dedupe: true }));
  await put(queue, ...jobs);
  await settle(queue, await take(queue, 100), { kind: "dead", error: "no" });
  await queue.cancel!("a7");
  await restart();
  expect((await put(queue, ...jobs)).filter(({ duplicate }) => !duplicate)).toMatchObject([{ id: "a7" }]);
});

test("appended texts keep their order when their job outgrows the buffer", async () => {
  await put(queue, "a");
  const held = await take(queue);
  const texts = ["1", "2".repeat(70_000), "3"];
  for (const saved of texts) await append(held, saved);
  await settle(queue, held, { kind: "release" });
  expect((await take(queue))[0]?.saved).toBe(texts.join(""));
  expect(value("SELECT count(*) FROM eddy_appends")).toBe(0);
});

test("an append to a job in the table keeps the counts, so that nothing counts the jobs again", async () => {
  await put(queue, "a", job("later", { delayMs: 5000 }));
  const held = await take(queue);
  await queue.settle([{ delivery: held[0]!, verdict: { kind: "save", saved: "1" } }]);
  const counts = "SELECT contents ->> '$.counts.1.delayed' FROM eddy_buffer WHERE n = 1";
  await append(held, "2");
  expect(value(counts)).toBe(1);
});

test("a job that the application inserts runs beside buffered ones", async () => {
  await put(queue, "buffered");
  value("INSERT INTO eddy_jobs (queue, id, body) VALUES (1, 'inserted', '')");
  await put(queue, job("later", { delayMs: 5000 }));
  expect(ids(await drain(queue))).toEqual(["inserted", "buffered"]);
  expect(await queue.sizes!()).toMatchObject({ ready: 0, delayed: 1, held: 0 });
});

/** Lets the job `a` wait for a signal after a failure, and sends it. */
async function wake(sent = job("a")) {
  await put(queue, sent);
  await settle(queue, await take(queue), { ...waitFor(["go"]), error: "late", saved: "1" });
  await queue.signal!("a", "go", "2");
}

test("a woken job returns to the buffer, and keeps all that it has, also through a spill", async () => {
  const sent = job("a", { body: new Uint8Array([0, 255]), priority: "low", dedupe: true });
  await wake(sent);
  await restart();
  expect(value("SELECT count(*) FROM eddy_jobs")).toBe(0);
  expect(await queue.sizes!()).toMatchObject({ ready: 1, delayed: 0 });
  expect(await put(queue, sent)).toMatchObject([{ duplicate: true }]);
  const whole = { body: sent.body, priority: "low", saved: "1", signals: [["go", "2"]] };
  expect(await queue.find!("a")).toMatchObject(whole);
  await put(queue, job("later", { delayMs: 5000 }));
  expect(value("SELECT error FROM eddy_jobs WHERE id = 'a'")).toBe("late");
  expect(await take(queue)).toMatchObject([whole]);
});

test("a woken job keeps its signals over its next wait", async () => {
  await wake();
  await settle(queue, await take(queue), waitFor(["next"]));
  await queue.signal!("a", "next", "3");
  expect((await take(queue))[0]?.signals?.map(([name]) => name)).toEqual(["go", "next"]);
  expect(value("SELECT count(*) FROM eddy_mailboxes")).toBe(1);
});

test("a watch reports the next signal of a woken job that runs", async () => {
  await wake();
  await take(queue);
  const reported: string[] = [];
  const ignore = () => {};
  const watch = await queue.watch!(ignore, ignore, (id) => reported.push(id));
  await queue.signal!("a", "next", "3");
  await new Promise(setImmediate);
  await watch.close();
  expect(reported).toEqual(["a"]);
});

test("due jobs keep their order if only some of them fit into the buffer", async () => {
  const bodies = ["1", "2".repeat(70_000), "3"];
  await put(queue, ...bodies.map((body, n) => job(`due${n}`, { body, delayMs: 1 + n })));
  await put(queue, "ready");
  nowMs += 3;
  expect(ids(await drain(queue))).toEqual(["ready", "due0", "due1", "due2"]);
  expect(await queue.sizes!()).toMatchObject({ ready: 0, delayed: 0, held: 0 });
});
