/** Workers never wait for a producer's transaction, and its jobs are right when it has ended. */

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import postgres from "postgres";
import {
  ACK,
  DEAD,
  drain,
  ids,
  idsOf,
  job,
  put,
  RELEASE,
  RETRY,
  settle,
  take,
} from "../../../adapters/conformance/steps.ts";
import { PostgresBroker } from "../../../adapters/postgres/mod.ts";
import { bunPlatform } from "../../../runtimes/bun/mod.ts";
import type { BrokerQueue, NewJob, QueueRules } from "../../../src/broker.ts";
import { queue as define, jobFor } from "../../../src/mod.ts";
import { defineWorker, drain as drainWorker, Producer } from "../../support/parts.ts";
import { type PostgresServer, startPostgres } from "../../support/postgres_server.ts";

const SETTINGS = { leaseMs: 600_000, requestTimeoutMs: 60_000, dedupeWindowMs: 0 };
const ORDERED = { perKey: { ordered: true } };
const OTHERS = idsOf("other", 20);

let server: PostgresServer;
let sql: postgres.Sql;
let broker: PostgresBroker;

beforeAll(async () => {
  server = await startPostgres("autovacuum=off");
  // A request that waits for the transaction fails.
  sql = postgres(server.url, { onnotice: () => {}, connection: { lock_timeout: 2_000 } });
  broker = new PostgresBroker({ client: sql });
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

const bodies = async (queue: BrokerQueue) => (await drain(queue)).map(({ body }) => body);

describe.each(["commit", "rollback"])("a transaction that ends with %s", (end) => {
  const ifCommitted = (...some: string[]) => (end === "commit" ? some : []);

  /** Enqueues in a transaction, which stays open while `work` runs. */
  async function during({ name }: { name: string }, jobs: NewJob[], work: () => Promise<unknown>) {
    const connection = server.client(1);
    await connection`begin`;
    try {
      const within = broker.within((text, params) => connection.unsafe(text, params));
      await put(within.queue(name, SETTINGS), ...jobs);
      await work();
    } finally {
      await connection.unsafe(end);
      await connection.end();
    }
  }

  test("stores the records of its job only with a commit, and blocks no other records", async () => {
    const queue = await open();
    const record = (name: string) => ({ name, version: "1", value: "" });
    const bringing = (id: string) => job(id, { dedupe: true, records: [record(id)] });
    const names = async () =>
      (await queue.readRecords!({ kind: "range", after: "", before: "~" })).records.map(({ name }) => name);
    await during(queue, [bringing("within")], async () => {
      await put(queue, bringing("beside"));
      await settle(queue, await take(queue), { ...ACK, writes: [record("committed")] });
      await queue.writeRecords!([{ ...record("written"), ifVersion: undefined }], []);
      expect(await names()).toEqual(["beside", "committed", "written"]);
    });
    expect(await names()).toEqual(["beside", "committed", ...ifCommitted("within"), "written"]);
  });

  test("lets a follow-up with its id wait, together with the records", async () => {
    const queue = await open();
    await put(queue, "parent");
    const child = job("child", { dedupe: true, records: [{ name: "r", version: "1", value: "" }] });
    const count = async () => (await queue.readRecords!({ kind: "named", names: ["r"] })).records.length;
    await during(queue, [job("child", { dedupe: true })], async () => {
      const enqueue = [{ queue: queue.name, job: child, dedupeWindowMs: 0 }];
      await settle(queue, await take(queue), { ...ACK, enqueue });
      expect(await count()).toBe(0);
    });
    await sql`update eddy.inbox set due_at = 1 where queue = ${queue.name}`;
    expect(ids(await take(queue))).toEqual(["child"]);
    expect(await count()).toBe(end === "commit" ? 0 : 1);
  });

  test("with the id of a kept job forgets that one only with a commit, and locks nothing", async () => {
    const queue = await open();
    const keep = { kind: "ack", keep: { forMs: 600_000, most: 9 } } as const;
    const jobs = [job("done", { dedupe: true }), job("running", { dedupe: true, unique: "untilStarted" })];
    await put(queue, ...jobs);
    await settle(queue, await take(queue, 1), keep);
    const running = await take(queue);
    await during(queue, jobs, async () => {
      await settle(queue, running, keep);
      expect(await queue.cancel!("done")).toBe("done");
    });
    await drain(queue);
    expect(ids(await queue.peek!("done", 9))).toEqual(end === "commit" ? [] : ["running", "done"]);
  });

  describe.each([
    ["untilStarted", undefined],
    ["untilStarted", "k"],
    ["latest", undefined],
    ["latest", "k"],
  ] as const)("with unique %s and the key %p", (unique, key) => {
    const version = (body: string) => job("one", { body, dedupe: true, unique, key });
    const rules = key === undefined ? {} : ORDERED;

    test("lets all jobs run, and its own runs after the commit", async () => {
      const queue = await open(rules);
      await put(queue, version("old"), ...OTHERS.map((id) => job(id, { key })));
      await during(queue, [version("new")], async () =>
        expect(await bodies(queue)).toEqual(["old", ...OTHERS]),
      );
      expect(await bodies(queue)).toEqual(ifCommitted("new"));
    });

    test("leaves one job if the other one still waits", async () => {
      const queue = await open(rules);
      await put(queue, version("old"));
      await during(queue, [version("new")], async () => expect((await queue.sizes!()).ready).toBe(1));
      expect((await queue.sizes!()).ready).toBe(1);
      expect(await bodies(queue)).toEqual([unique === "latest" && end === "commit" ? "new" : "old"]);
    });

    test("lets a running job of that id come back", async () => {
      const queue = await open(rules);
      await put(queue, version("old"));
      const running = await take(queue);
      await during(queue, [version("new")], async () => {
        await settle(queue, running, RETRY);
        await settle(queue, await take(queue), RELEASE);
        await queue.abandon!([(await take(queue))[0]!.leaseId]);
        expect(await queue.cancel!("one")).toBe("ready");
      });
      expect(await bodies(queue)).toEqual(ifCommitted("new"));
    });
  });

  test("with a queue's first key lets others use keys, and its job is found behind theirs", async () => {
    const queue = await open();
    const many = idsOf("other", 200);
    await during(queue, [job("slow", { key: "k" })], async () => {
      await put(queue, ...many.map((id) => job(id, { key: "k" })));
      await open(ORDERED, queue.name);
      expect(await bodies(queue)).toEqual(many);
    });
    expect(await bodies(queue)).toEqual(ifCommitted("slow"));
  });

  test("with the id of a follow-up delays only that job and its key", async () => {
    const queue = await open(ORDERED);
    const shared = (body: string) => job("shared", { body, dedupe: true, key: "k" });
    const jobs = [shared("follow-up"), job("behind", { key: "k" }), job("free")];
    const enqueue = jobs.map((job) => ({ queue: queue.name, job, dedupeWindowMs: 0 }));
    await put(queue, "parent");
    await during(queue, [shared("producer")], async () => {
      await settle(queue, await take(queue), { kind: "ack", enqueue });
      await server.passMs(2_000);
      expect(await bodies(queue)).toEqual(["free"]);
    });
    await server.passMs(2_000);
    expect(await bodies(queue)).toEqual([end === "commit" ? "producer" : "follow-up", "behind"]);
  });

  test("that creates the queue of a follow-up does not hold up the ack", async () => {
    const queue = await open();
    const name = crypto.randomUUID();
    const enqueue = [{ queue: name, job: job("follow-up"), dedupeWindowMs: 0 }];
    await put(queue, "parent");
    await during({ name }, [job("first")], async () =>
      settle(queue, await take(queue), { kind: "ack", enqueue }),
    );
    await server.passMs(2_000);
    expect(await bodies(await open({}, name))).toEqual([...ifCommitted("first"), "follow-up"]);
  });

  test("with the id of a dead letter holds up no redrive and no cleanup", async () => {
    const queue = await open({ running: 5 });
    await put(queue, job("one", { body: "old", dedupe: true }));
    await settle(queue, await take(queue), DEAD);
    await during(queue, [job("one", { body: "new", dedupe: true })], async () => {
      await server.passMs(120_000);
      await sql`select eddy.tidy()`;
      expect(await queue.redrive!({ limit: 1 })).toBe(1);
      expect(await bodies(queue)).toEqual(["old"]);
    });
    expect(await bodies(queue)).toEqual(ifCommitted("new"));
  });
});

test("a drain runs a group while a transaction enqueues another, and the id of its last job", async () => {
  const runtime = { broker, platform: bunPlatform() };
  const producer = new Producer(runtime);
  const texts = define<string>("texts");
  const ran: string[] = [];
  const worker = defineWorker({ queues: [texts.handle(({ body }) => void ran.push(body))] });
  const group = (by: eddy.Producer, name: string) =>
    by.enqueueMany(texts, [{ body: name, key: "k" }], {
      whenDone: jobFor(texts, `after ${name}`, { id: name }),
    });
  await group(producer, "a");
  await group(producer, "b");
  await sql.begin(async (tx) => {
    await group(producer.with(tx), "c");
    await producer.with(tx).enqueue(texts, "instead", { id: "a" });
    await drainWorker(worker, { ...runtime, budget: { maxWait: 0 } });
    expect(ran.splice(0)).toEqual(["a", "b", "after b"]);
  });
  await server.passMs(2_000);
  await drainWorker(worker, runtime);
  expect(ran).toEqual(["c", "instead", "after c"]);
});

test.each([
  ["limits", ["a"]],
  ["empty", []],
])("a drain behind a lock reports %p with the ready jobs %p", async (stopped, ready) => {
  const mails = define(`locked-${stopped}`);
  const worker = defineWorker({ queues: [mails.handle(() => {})] });
  const runtime = { broker, platform: bunPlatform() };
  const queue = await open({}, mails.name);
  for (const id of ready) await put(queue, job(id, { body: "1" }));
  await sql`insert into eddy.messages (queue, id, kind, name, value) values (${mails.name}, 'b', 'signal', 'x', '1')`;
  await sql.begin(async (tx) => {
    await tx`select eddy.remember_ended(n, 'b', eddy.clock()) from eddy.queues where name = ${mails.name}`;
    expect(await drainWorker(worker, runtime)).toMatchObject({ stopped, jobs: 0, nextDueMs: 0 });
  });
  expect(await drainWorker(worker, runtime)).toMatchObject({ stopped: "empty", acked: ready.length });
});

test("a request that gets no connection says so, and does not only blame Postgres", async () => {
  const pool = server.client(1);
  const queue = new PostgresBroker({ client: pool }).queue("no-connection", {
    ...SETTINGS,
    requestTimeoutMs: 1_000,
  });
  await queue.open();
  await pool.begin(async () => {
    await expect(queue.sizes!()).rejects.toThrow("within 1000 ms, or the pool had no free connection");
  });
  await pool.end();
});

test("lookups do not wait for the queue's lock", async () => {
  const queue = await open({ running: 5 });
  await put(queue, job("a", { key: "k" }));
  await sql.begin(async (claim) => {
    await claim`select from eddy.queues for update`;
    expect((await queue.find!("a"))?.state).toBe("ready");
    expect(ids(await queue.peek!("ready", 5))).toEqual(["a"]);
    expect((await queue.sizes!()).ready).toBe(1);
  });
});

test("many transactions and workers at once lose no job, and keep the order of each key", async () => {
  const patient = server.client(8);
  const shared = new PostgresBroker({ client: patient });
  const queue = shared.queue("busy", { ...SETTINGS, rules: ORDERED });
  await queue.open();
  const keys = ["a", "b", "c", "d"];
  const ran: string[] = [];
  const produce = async (key: string) => {
    for (const [n, id] of idsOf(key, 100).entries()) {
      await patient.begin((tx) => put(shared.within(tx).queue("busy", SETTINGS), job(id, { key })));
      await Bun.sleep(n % 20);
    }
  };
  let isProducing = true;
  const work = async () => {
    while (isProducing) {
      const deliveries = await take(queue, 2);
      ran.push(...ids(deliveries));
      await settle(queue, deliveries, ACK);
    }
  };
  const producing = Promise.all(keys.map(produce)).finally(() => {
    isProducing = false;
  });
  await Promise.all([producing, work(), work()]);
  ran.push(...ids(await drain(queue)));
  for (const key of keys) expect(ran.filter((id) => id.startsWith(key))).toEqual(idsOf(key, 100));
  await patient.end();
});
