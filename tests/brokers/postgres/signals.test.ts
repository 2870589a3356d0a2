/** Signals and messages between jobs, beside open transactions and other requests. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import type postgres from "postgres";
import { signalsOf, stateOf, waitFor } from "../../../adapters/conformance/signal_steps.ts";
import {
  ACK,
  claim,
  drain,
  ids,
  idsOf,
  job,
  put,
  settle,
  take,
} from "../../../adapters/conformance/steps.ts";
import { PostgresBroker, type PostgresQuery } from "../../../adapters/postgres/mod.ts";
import { bunPlatform } from "../../../runtimes/bun/mod.ts";
import {
  type BrokerQueue,
  type Delivery,
  GONE,
  type JobRef,
  PARENT_HEADER,
  type QueueRules,
  type Verdict,
} from "../../../src/broker.ts";
import { queue as define, UnknownJobError } from "../../../src/mod.ts";
import { defineWorker, drain as drainWorker, Producer } from "../../support/parts.ts";
import { type PostgresServer, startPostgres } from "../../support/postgres_server.ts";
import { sized } from "../../support/sized.ts";

const SETTINGS = { leaseMs: 600_000, requestTimeoutMs: 60_000, dedupeWindowMs: 0 };
const LATEST = { dedupe: true, unique: "latest" } as const;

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
  broker = new PostgresBroker({ client, schema: "work" });
});
afterEach(async () => {
  const jobs = await sql`delete from work.jobs returning id, state`;
  const messages = await sql`delete from work.messages returning *`;
  expect([...deadlocks.splice(0), ...jobs, ...messages]).toEqual([]);
});
afterAll(async () => {
  await sql.end();
  await server.stop();
});

async function open(rules: QueueRules = {}, name: string = crypto.randomUUID()) {
  const queue = broker.queue(name, { ...SETTINGS, rules });
  await queue.open();
  return queue;
}

function within<T>({ name }: { name: string }, work: (queue: BrokerQueue) => Promise<T>) {
  return sql.begin(async (tx) => {
    const queue = broker.within(tx).queue(name, SETTINGS);
    await queue.open();
    return work(queue);
  });
}

async function untilOneWaits() {
  while ((await sql`select from pg_locks where not granted`).length === 0) await Bun.sleep(5);
}

/** Returns the verdict that starts these children and waits for them. */
function invoke(parent: JobRef, children: JobRef[], key?: string) {
  const headers = { [PARENT_HEADER]: `${parent.queue}|${parent.id}` };
  const enqueue = children.map(({ queue, id }) => ({
    queue,
    job: job(id, { headers, key }),
    dedupeWindowMs: 0,
  }));
  return { ...waitFor(ids(children), { children }), enqueue };
}

describe.each([undefined, "k"])("a signal in a transaction, for a job with the key %p", (key) => {
  test("lets the worker go on, and wakes the job with the commit", async () => {
    const queue = await open();
    await put(queue, job("a", { key }));
    await within(queue, async (tx) => {
      expect(await tx.signal!("a", "x", "1")).toBe("delivered");
      expect(await tx.signal!("a", "x", "2")).toBe("repeated");
      await settle(queue, await take(queue), waitFor(["x"]));
      expect(await queue.signal!("a", "y", "3")).toBe("delivered");
      expect(await take(queue)).toEqual([]);
    });
    expect((await drain(queue))[0]?.signals?.join(" ")).toBe("y,3 x,1");
  });

  test.each([
    ["commit", "repeated", "first"],
    ["rollback", "delivered", "second"],
  ])("ends with %s, so another sender's is %s", async (end, result, value) => {
    const queue = await open();
    await put(queue, job("a", { key }));
    let second: Promise<string> | undefined;
    await within(queue, async (tx) => {
      await tx.signal!("a", "x", "first");
      second = queue.signal!("a", "x", "second");
      await untilOneWaits();
      await settle(queue, await take(queue), waitFor(["x"]));
      if (end === "rollback") throw end;
    }).catch((thrown) => expect(thrown).toBe("rollback"));
    expect(await second).toBe(result);
    expect(await drain(queue)).toMatchObject([{ signals: [["x", value]] }]);
  });

  test("does not reach a later job with the same id", async () => {
    const queue = await open();
    await put(queue, job("a", { key }));
    await within(queue, async (tx) => {
      await tx.signal!("a", "x", "1");
      await drain(queue);
      await Bun.sleep(2);
      await put(queue, job("a", { key }));
    });
    expect((await drain(queue)).map(({ signals }) => signals)).toEqual([undefined]);
  });

  test("reaches the job that replaces a parent there, whose child is cancelled", async () => {
    const [queue, other] = [await open(), await open()];
    await put(queue, job("a", { key, ...LATEST }));
    await settle(
      queue,
      await take(queue),
      invoke({ queue: queue.name, id: "a" }, [{ queue: other.name, id: "child" }]),
    );
    await within(queue, async (tx) => {
      await tx.signal!("a", "x", "old");
      await put(tx, job("a", { key, body: "new", ...LATEST }));
      expect(await tx.signal!("a", "x", "new")).toBe("delivered");
    });
    expect(await drain(queue)).toMatchObject([{ body: "new", signals: [["x", "new"]] }]);
  });

  test("travels with a job that is moved meanwhile", async () => {
    const queue = await open();
    await put(queue, job("a", { key }));
    const { moving } = await within(queue, async (tx) => {
      await tx.signal!("a", "x", "1");
      const moving = queue.moveOut!(10);
      await untilOneWaits();
      return { moving };
    });
    const batch = await moving;
    expect(batch?.jobs).toMatchObject([{ signals: [["x", "1"]] }]);
    await queue.moveOut!(0, batch?.id);
  });
});

test.each([0, 250])(
  "a job cannot end over a signal in a transaction that has sent %d others",
  async (others) => {
    const queue = await open();
    await put(queue, job("a"), job("b"));
    const [a, b] = (await take(queue)) as [Delivery, Delivery];
    const end = (delivery: Delivery) => queue.settle([{ delivery, verdict: { kind: "ack", seen: 0 } }]);
    await within(queue, async (tx) => {
      for (let n = 0; n < others; n += 1) await tx.signal!(`other${n}`, "x", "1");
      expect(await tx.signal!("a", "x", "1")).toBe("delivered");
      await Promise.all([end(a), end(b)]);
      expect([await stateOf(queue, "a"), await stateOf(queue, "b")]).toEqual([
        "held",
        others ? "held" : "absent",
      ]);
      await settle(queue, [a], waitFor(["x"]));
    });
    await end(b);
    expect(await drain(queue)).toMatchObject([{ signals: [["x", "1"]] }]);
  },
);

test.each<Verdict>([ACK, { kind: "ack", keep: { forMs: 60_000, most: 1 } }, { kind: "dead", error: "no" }])(
  "a signal from a snapshot that is older than the job's end fails: %j",
  async (verdict) => {
    const queue = await open();
    await put(queue, job("a"));
    const held = await take(queue);
    const replies: string[] = [];
    const sending = sql.begin("isolation level repeatable read", async (tx) => {
      const own = broker.within(tx).queue(queue.name, SETTINGS);
      await own.open();
      replies.push(await own.signal!("a", "x", "1"));
      await settle(queue, held, verdict);
      replies.push(await own.signal!("a", "y", "1"));
    });
    expect([await sending.catch((error) => error.cause?.code), replies]).toEqual(["40001", ["delivered"]]);
    await queue.clear!(["done", "dead"]);
  },
);

test("a producer's transaction enqueues a job and signals it, and outlives an unknown job", async () => {
  const deps = { broker, platform: bunPlatform() };
  const orders = define("orders");
  await sql.begin(async (tx) => {
    const producer = new Producer(deps).with(tx);
    await producer.enqueue(orders, null, { id: "a" });
    await expect(producer.signal(orders, "b", "paid")).rejects.toThrow(UnknownJobError);
    expect(await producer.signal(orders, "a", "paid", { text: "\0ü" })).toBe("delivered");
  });
  const values: unknown[] = [];
  const handler = orders.workflow(async (order) => values.push(await order.waitFor("paid")));
  await drainWorker(defineWorker({ queues: [handler], log: () => {} }), deps);
  expect(values).toEqual([{ text: "\0ü" }]);
  await new Producer(deps).delete(orders, "a");
});

test("parked children keep their signals and cancels, and do not count as gone", async () => {
  const queue = await open();
  const [kept, cancelled] = ["kept", "cancelled"].map((id) => ({ queue: "new", id })) as [JobRef, JobRef];
  await put(queue, "a");
  await within({ name: "new" }, async (tx) => {
    await settle(queue, await take(queue), {
      ...invoke({ queue: queue.name, id: "a" }, [kept, cancelled]),
      messages: [
        { ...kept, kind: "check" },
        { ...cancelled, kind: "cancel" },
      ],
    });
    expect(await sql`select from work.inbox`).toHaveLength(2);
    expect(await tx.signal!("kept", "x", "1")).toBe("delivered");
    expect((await signalsOf(queue, "a")) ?? []).toEqual([]);
  });
  await sql`update work.inbox set due_at = 1`;
  expect(await drain(await open({}, "new"))).toMatchObject([{ id: "kept", signals: [["x", "1"]] }]);
  expect(await drain(queue)).toMatchObject([{ signals: [["cancelled", GONE]] }]);
});

test("a claim asks for another one soon if it could not deliver to a locked job", async () => {
  const queue = await open();
  await put(queue, "a");
  await settle(queue, await take(queue), waitFor(["x"]));
  await within(queue, (tx) => tx.signal!("a", "x", "1"));
  await sql.begin(async (tx) => {
    await tx`select from work.jobs for update`;
    expect(await claim(queue, 1)).toMatchObject({ deliveries: [], nextDueMs: 100 });
  });
  expect(ids(await drain(queue))).toEqual(["a"]);
});

test("delivering gives way to a request that has a row it needs, and waits for the queue", async () => {
  const queue = await open();
  await sql`insert into work.messages (queue, id, kind, name, value) values (${queue.name}, 'a', 'signal', 'x', '1')`;
  const { claiming } = await sql.begin(async (tx) => {
    await tx`select work.remember_ended(n, 'a', work.clock()) from work.queues where name = ${queue.name}`;
    const claiming = claim(queue, 1);
    await untilOneWaits();
    await tx`select from work.queues where name = ${queue.name} for no key update`;
    return { claiming };
  });
  expect(await claiming).toMatchObject({ deliveries: [], nextDueMs: 0 });
  expect(await sql`select from work.messages`).toHaveLength(1);
  expect(await take(queue)).toEqual([]);
});

test.each<[string, (queue: BrokerQueue) => Promise<unknown>, unknown]>([
  ["find", async (queue) => (await queue.find!("a"))?.body, "new"],
  ["peek", async (queue) => (await queue.peek!("ready", 9)).length, 2],
  ["sizes", async (queue) => (await queue.sizes!()).ready, 2],
])("%s in a transaction sees its jobs, and leaves the queue unlocked", async (_, read, expected) => {
  const queue = await open();
  await put(queue, job("a", { key: "k", body: "old", ...LATEST }), job("b", { key: "other" }));
  await queue.sizes!();
  await within(queue, async (tx) => {
    await put(tx, job("a", { key: "k", body: "new", ...LATEST }));
    expect(await read(tx)).toBe(expected);
    expect(await sql`select from work.queues where name = ${queue.name} for update skip locked`).toHaveLength(
      1,
    );
  });
  expect(ids(await drain(queue)).sort()).toEqual(["a", "b"]);
});

test("a cancel passes 200 levels in queues without workers, and none of 3,000 leaves starts", async () => {
  const [leaves, ...queues] = [await open(), await open(), await open({ running: 1 })] as const;
  const at = (n: number) => ({ queue: queues[n % 2]!.name, id: `"level\\${n}` });
  await put(queues[0], at(0).id);
  for (let n = 0; n < 200; n++) {
    const own = idsOf(`leaf${n}-`, n < 3 ? 1_000 : 0).map((id) => ({ queue: leaves.name, id }));
    await settle(queues[n % 2]!, await take(queues[n % 2]!), invoke(at(n), [at(n + 1), ...own]));
  }
  await queues[0].cancel!(at(0).id);
  expect(await take(leaves)).toEqual([]);
  expect(await stateOf(queues[0], at(200).id)).toBe("absent");
});

test.each([
  ["plain queues", {}, undefined],
  ["queues with keys and limits", { running: 50 }, "k"],
] as const)("concurrent signals, waits, answers and cancels end every family: %s", async (_, rules, key) => {
  const queues = [await open(rules), await open(rules)];
  const roots = idsOf("r", Number(process.env.FAMILIES ?? sized(20, 60)));
  const finished = new Set<string>();
  const cancelled = new Set<string>();

  /** Each job has a child in each queue, for three levels. A root also needs two signals. */
  function run(queue: string, { id, saved, signals = [], headers }: Delivery): Verdict {
    const level = id.split(".").length;
    const children = level < 3 ? queues.map(({ name }, n) => ({ queue: name, id: `${id}.${n}` })) : [];
    if (level < 3 && saved === undefined) return { ...invoke({ queue, id }, children, key), saved: "1" };
    const isMissing = (name: string) => !signals.some(([given]) => given === name);
    const names = [...ids(children), ...(level === 1 ? ["x", "y"] : [])].filter(isMissing);
    const open = children.filter((child) => isMissing(child.id));
    // Only some check, because a check would hide a lost answer.
    const messages = id.includes("7") ? open.map((child) => ({ ...child, kind: "check" as const })) : [];
    if (names.length > 0) return { ...waitFor(names, { seen: signals.length, children: open }), messages };
    for (const child of children)
      if (!cancelled.has(id.split(".")[0]!))
        expect(signals.find(([name]) => name === child.id)?.[1]).toBe("ok");
    finished.add(id);
    const [to, parent] = headers[PARENT_HEADER]?.split("|") ?? [];
    return to ? { kind: "ack", messages: [{ queue: to, id: parent!, kind: "answer", value: "ok" }] } : ACK;
  }

  async function produce(id: string, n: number) {
    const queue = queues[n % 2]!;
    if (n % 3 === 0) cancelled.add(id);
    await put(queue, job(id, { key, dedupe: true, priority: n % 5 === 0 ? "high" : "normal" }));
    await Bun.sleep(n % 20);
    const results = await Promise.all([
      queue.signal!(id, "x", "1"),
      within(queue, (tx) => tx.signal!(id, "x", "2")),
    ]);
    expect(results.sort()).toEqual(["delivered", "repeated"]);
    await Promise.all([
      n % 4 < 2 ? queue.signal!(id, "y", "1") : within(queue, (tx) => tx.signal!(id, "y", "1")),
      n % 3 === 0 && queues[1]!.cancel!(`${id}.1`),
      n % 9 === 0 && queue.cancel!(id),
      queue.find!(id),
    ]);
  }

  let isProducing = true;
  async function work(queue: BrokerQueue) {
    for (let held: readonly Delivery[] = []; ;) {
      const { claimed } = await queue.exchange!({
        settle: held.map((delivery) => ({ delivery, verdict: run(queue.name, delivery) })),
        renew: held.slice(0, 1).map(({ leaseId }) => leaseId),
        claim: { leaseId: crypto.randomUUID(), max: 3, waitMs: 0 },
      });
      held = claimed!.deliveries;
      if (held.length > 0) continue;
      const active = sql`select from work.jobs where state <> 'delayed' union all select from work.messages`;
      if (!isProducing && (await active).length === 0) return;
      await Bun.sleep(5);
    }
  }

  const entries = roots.entries();
  const producers = idsOf("", 3).map(async () => {
    for (const [n, id] of entries) await produce(id, n);
  });
  await Promise.all([
    Promise.all(producers).finally(() => {
      isProducing = false;
    }),
    ...[...queues, ...queues, ...queues].map(work),
  ]);
  expect(roots.filter((id, n) => n % 9 !== 0 && !finished.has(id))).toEqual([]);
});
