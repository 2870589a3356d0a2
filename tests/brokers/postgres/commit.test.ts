// needs: postgres
/** Verdicts and saves that write records, add jobs and wake jobs, beside other requests. */
import { afterAll, afterEach, beforeAll, expect, test } from "bun:test";
import type postgres from "postgres";
import { signalsOf, stateOf } from "../../../adapters/conformance/signal_steps.ts";
import { drain, ids, idsOf, job, put, settle, take, takeOne } from "../../../adapters/conformance/steps.ts";
import { PostgresBroker, type PostgresQuery } from "../../../adapters/postgres/mod.ts";
import type { BrokerQueue, Commit, Delivery, FollowUp, QueueRules } from "../../../src/broker.ts";
import { type PostgresServer, startPostgres } from "../../support/postgres_server.ts";

const SETTINGS = { leaseMs: 600_000, requestTimeoutMs: 60_000, dedupeWindowMs: 0 };

let server: PostgresServer;
let sql: postgres.Sql;
let broker: PostgresBroker;
/** The adapter repeats a statement after a deadlock, so only the client sees one. */
const deadlocks: string[] = [];

beforeAll(async () => {
  server = await startPostgres();
  sql = server.client(16);
  const client: PostgresQuery = (text, params) =>
    sql.unsafe(text, params).catch((error) => {
      if (error.code === "40P01") deadlocks.push(error.where);
      throw error;
    });
  broker = new PostgresBroker({ client, listen });
});
afterEach(() => expect(deadlocks.splice(0)).toEqual([]));
afterAll(async () => {
  await broker.close();
  await sql.end();
  await server.stop();
});

async function listen(channel: string, onNotify: (payload: string) => void) {
  return (await sql.listen(channel, onNotify)).unlisten;
}

async function open(rules: QueueRules = {}) {
  const queue = broker.queue(crypto.randomUUID(), { ...SETTINGS, rules });
  await queue.open();
  return queue;
}

function within<T>({ name }: BrokerQueue, work: (queue: BrokerQueue) => Promise<T>) {
  return sql.begin(async (tx) => {
    const queue = broker.within(tx).queue(name, SETTINGS);
    await queue.open();
    return work(queue);
  });
}

function save(queue: BrokerQueue, delivery: Delivery, commit: Commit<FollowUp>) {
  return queue.settle([{ delivery, verdict: { kind: "save", saved: "1", isAppended: true, ...commit } }]);
}

async function valuesOf(queue: BrokerQueue) {
  const { records } = await queue.readRecords!({ kind: "range", after: "", before: "~" });
  return Object.fromEntries(records.map(({ name, value }) => [name, value]));
}

test.each([
  ["replaces", "1", "mine"],
  ["deletes", "1", undefined],
  ["creates", undefined, "mine"],
])(
  "a slow writeRecords that %s a record loses to a save, which does not wait",
  async (_, ifVersion, value) => {
    const queue = await open();
    await put(queue, "a");
    const delivery = await takeOne(queue);
    if (ifVersion) await save(queue, delivery, { writes: [{ name: "x", version: ifVersion, value: "old" }] });
    const { writing } = await within(queue, async (tx) => {
      await put(tx, job("taken", { dedupe: true }));
      const writes = [
        { name: "a", ifVersion: undefined, version: "1", value: "mine" },
        { name: "x", ifVersion, version: "2", value },
      ];
      const writing = queue.writeRecords!(writes, [job("taken", { dedupe: true }), job("mine")]);
      while ((await sql`select from pg_locks where not granted`).length === 0) await Bun.sleep(5);
      await save(queue, delivery, { writes: [{ name: "x", version: "3", value: "saved" }] });
      return { writing };
    });
    expect(await writing).toBe(false);
    expect(await valuesOf(queue)).toEqual({ x: "saved" });
    expect(ids(await drain(queue))).toEqual(["taken"]);
  },
);

test("the worker of a held job is notified of an answer from another queue, and of a transaction's signal", async () => {
  const [queue, other] = [await open(), await open()];
  await put(queue, "a", "b");
  await put(other, "child");
  await take(queue);
  const notified = new Set<string>();
  const ignore = () => {};
  const watch = await queue.watch!(ignore, ignore, (id) => notified.add(id));
  const messages = [{ queue: queue.name, id: "a", kind: "answer", value: "1" } as const];
  await settle(other, await take(other), { kind: "ack", messages });
  await within(queue, (tx) => tx.signal!("b", "x", "2"));
  while (notified.size < 2) await Bun.sleep(5);
  expect([await signalsOf(queue, "a"), await signalsOf(queue, "b")]).toEqual([
    [["child", "1"]],
    [["x", "2"]],
  ]);
  await watch.close();
});

test("a transaction that forgets a job and uses its id again lets workers keep other jobs", async () => {
  const queue = await open();
  const keep = { kind: "ack", keep: { forMs: 600_000, most: 5 }, keepIdMs: 600_000 } as const;
  await put(queue, job("a", { dedupe: true }), "b");
  await settle(queue, await take(queue, 1), keep);
  await within(queue, async (tx) => {
    expect(await tx.forget!("a")).toBe(true);
    expect(await put(tx, job("a", { dedupe: true }))).toMatchObject([{ duplicate: false }]);
    await settle(queue, await take(queue), keep);
  });
  expect([await stateOf(queue, "a"), ids(await queue.peek!("done", 5))]).toEqual(["ready", ["b"]]);
});

test.each([
  ["plain queues", {}, undefined],
  ["queues with keys and limits", { running: 50 }, "k"],
] as const)(
  "commits across two queues and to the same records do not deadlock: %s",
  async (_, rules, key) => {
    const queues = [await open(rules), await open(rules)] as const;
    const roots = idsOf("r", 30);
    for (const queue of queues)
      await put(queue, ...roots.map((id, n) => job(id, { key, priority: n % 5 ? "normal" : "high" })));
    const shared = (n: number) =>
      (n % 2 ? ["s1", "s2"] : ["s2", "s1"]).map((name) => ({ name, version: `v${n}`, value: "shared" }));
    let count = 0;

    async function work(queue: BrokerQueue, other: BrokerQueue) {
      for (let held: readonly Delivery[] = []; ;) {
        const { claimed } = await queue.exchange!({
          settle: held.map((delivery) => ({
            delivery,
            verdict: {
              kind: "ack",
              keep: { forMs: 600_000, most: 5 },
              writes: [...shared(++count), { name: delivery.id, version: "2", value: "done" }],
              messages: [{ queue: other.name, id: delivery.id.replace(".child", ""), kind: "check" }],
            },
          })),
          renew: [],
          claim: { leaseId: crypto.randomUUID(), max: 3, waitMs: 0 },
        });
        held = claimed!.deliveries;
        if (held.length === 0) return;
        const saves = held.map(async (delivery) => {
          await save(queue, delivery, { writes: shared(++count) });
          if (delivery.id.endsWith(".child")) return;
          const child = job(`${delivery.id}.child`, { key, dedupe: true });
          const enqueue = [{ queue: other.name, job: child, dedupeWindowMs: 0 }];
          await save(queue, delivery, { writes: shared(++count), enqueue });
        });
        const { records } = await queue.readRecords!({ kind: "named", names: ["s2", "s1"] });
        const deletions = records.map(({ name, version }) => ({
          name,
          ifVersion: version,
          version,
          value: undefined,
        }));
        await Promise.all([...saves, queue.writeRecords!(deletions, []), queue.forget!("r1")]);
      }
    }

    const [a, b] = queues;
    await Promise.all([work(a, b), work(a, b), work(a, b), work(b, a), work(b, a), work(b, a)]);
    await Promise.all([work(a, b), work(b, a)]);
    for (const queue of queues)
      expect(Object.values(await valuesOf(queue)).filter((value) => value === "done")).toHaveLength(60);
  },
);
