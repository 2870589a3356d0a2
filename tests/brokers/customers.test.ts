// needs: redis, nats, postgres
/** Ids never join two customers: neither at an enqueue, nor in the calls of `jobs.for`. */

import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import { SQL } from "bun";
import { wrapQueue } from "../../adapters/kit/wrap_queue.ts";
import { MemoryBroker } from "../../adapters/memory.ts";
import { PostgresBroker } from "../../adapters/postgres/mod.ts";
import { bunSqlite } from "../../adapters/sqlite/bun_driver.ts";
import { SqliteBroker } from "../../adapters/sqlite/mod.ts";
import { createJobs, queue } from "../../runtimes/app/mod.ts";
import { BrokerRefusedError, IdTakenError, jobFor } from "../../src/mod.ts";
import { wrapBroker } from "../core/schedules/station.ts";
import { natsForFile } from "../support/nats_fixture.ts";
import { type PostgresServer, startPostgres } from "../support/postgres_server.ts";
import { redisForFile } from "../support/redis_fixture.ts";
import { until } from "../support/until.ts";
import { scratch } from "../surfaces/cli/process.ts";

const folder = await scratch();
afterAll(() => folder[Symbol.asyncDispose]());
const apps = [];
afterEach(() => Promise.all(apps.splice(0).map((jobs) => jobs.close())));
const [redis, nats] = [redisForFile(), natsForFile()];
let postgres: PostgresServer;
beforeAll(async () => {
  postgres = await startPostgres();
}, 60_000);
afterAll(() => postgres.stop());

const named = (options) => queue(`q-${crypto.randomUUID()}`, options);
const failureOf = (call) =>
  call.then(
    () => "no error",
    (error) => error,
  );
const inMemory = () => new MemoryBroker({ now: () => performance.now(), wallNow: Date.now });
const UNKNOWN = { code: "unknown-job" };

describe.each([
  ["memory", inMemory],
  ["sqlite", () => new SqliteBroker({ database: bunSqlite({ file: folder.file("jobs.db") }) })],
  ["redis", () => redis.connect()],
  ["nats", () => nats.connect()],
  ["postgres", () => postgres.connect()],
])("%s", (_, connect) => {
  function app(...queues) {
    const broker = connect();
    const jobs = createJobs({ queues, broker: () => broker, streamSecret: "0123456789abcdef", log() {} });
    apps.push(jobs);
    const drain = () => jobs.drain({ budget: { maxWait: 0 } });
    return { jobs, drain, north: jobs.for("north"), south: jobs.for("south") };
  }
  function mailApp() {
    const sent = [];
    const mails = named().handle(
      (job) => {
        sent.push(job.body);
        return job.body;
      },
      {
        keepDone: { for: "1h" },
      },
    );
    return { ...app(mails), mails, sent };
  }
  function orderApp() {
    const orders = named().workflow((run) => run.receive("note"));
    return { ...app(orders), orders };
  }

  test.each([
    {},
    { unique: "untilStarted" },
    { unique: "latest" },
    { unique: "latest", delay: 1, maxDelay: 5 },
  ])("an id that another key holds is refused, with %j", async (options) => {
    const { jobs, mails } = mailApp();
    await jobs.enqueue(mails, "north's", { ...options, id: "inv 1", key: "north" });
    const error = await failureOf(jobs.enqueue(mails, "south's", { ...options, id: "inv 1", key: "south" }));
    expect(error).toBeInstanceOf(IdTakenError);
    expect(error).toMatchObject({ name: "IdTakenError", queue: mails.name, ids: ["inv 1"] });
    expect(error.message).toBe(
      `Cannot enqueue to queue ${mails.name}: a job of another key has the id "inv 1". Nothing was stored. Ids belong to the whole queue, so put the key into the id`,
    );
    expect(await jobs.find(mails, "inv 1")).toMatchObject({ key: "north" });
  });

  test.each([
    ["delete", (jobs, mails) => jobs.for("north").delete(mails, "1")],
    ["erase", (jobs) => jobs.erase({ key: "north" })],
  ])("a slow %s spares the result of another customer who has taken the id meanwhile", async (_, remove) => {
    const mails = named().handle((job) => job.body, { keepDone: {} });
    const hooks = [];
    const slow = before("forget", connect(), () => hooks.pop()?.());
    const jobs = appOn(slow, mails);
    const finish = async (customer) => {
      await jobs.for(customer).enqueue(mails, customer, { id: "1" });
      await jobs.drain({ budget: { maxWait: 0 } });
    };
    await finish("north");
    hooks.push(async () => {
      const { doneAt } = await jobs.find(mails, "1");
      await jobs.delete(mails, "1");
      await until("the millisecond of the first result is over", () => Date.now() > doneAt + 1);
      await finish("south");
    });
    await remove(jobs, mails);
    expect(await jobs.find(mails, "1")).toMatchObject({ state: "done", key: "south" });
    expect(await jobs.for("south").result(mails, "1")).toBe("south");
  });

  test("only the refused job fails, in one call and in calls that share a request", async () => {
    const { jobs, north, south, mails, sent, drain } = mailApp();
    await north.enqueue(mails, "north's", { id: "1" });
    const many = await failureOf(
      south.enqueueMany(
        mails,
        ["2", "1", "3"].map((id) => ({ id, body: id })),
      ),
    );
    expect(many.ids).toEqual(["1"]);
    expect(many.message).toContain("All other jobs of the call are in the queue");
    const [refused, added, repeated] = await Promise.all([
      failureOf(south.enqueueRaw(mails, [{ id: "1", body: "1" }])),
      south.enqueue(mails, "4", { id: "4" }),
      jobs.enqueue(mails, "without a key", { id: "1" }),
    ]);
    expect(refused).toBeInstanceOf(IdTakenError);
    expect(added).toEqual({ id: "4", duplicate: false });
    expect(repeated).toEqual({ id: "1", duplicate: true });
    await drain();
    expect(sent.sort()).toEqual(["2", "3", "4", "north's"]);
  });

  test("a call in which two keys share an id stores nothing", async () => {
    const { jobs, mails } = mailApp();
    const both = ["north", "south"].map((key) => ({ id: "1", key, body: key }));
    const error = await failureOf(jobs.enqueueMany(mails, [{ body: "other" }, ...both]));
    expect(error.ids).toEqual(["1"]);
    expect(error.message).toContain("Nothing was stored");
    expect(await jobs.counts(mails)).toMatchObject({ ready: 0 });
  });

  test("a message that would start a run reaches no run of another key", async () => {
    const { jobs, south, orders, drain } = orderApp();
    await jobs.enqueue(orders, null, { id: "7", key: "north" });
    const send = (from, start) =>
      from.send(orders, "7", "note", start.key ?? "south", { start: { body: null, ...start } });
    expect(await failureOf(send(jobs, { key: "south" }))).toBeInstanceOf(IdTakenError);
    expect(await failureOf(send(south, {}))).toBeInstanceOf(IdTakenError);
    expect(await send(jobs, { key: "north" })).toBe("delivered");
    await drain();
    expect(await failureOf(send(south, {}))).toBeInstanceOf(IdTakenError);
    expect(await failureOf(send(south, { again: true }))).toBeInstanceOf(IdTakenError);
    expect(await jobs.result(orders, "7")).toBe("north");
  });

  test("of two customers who start one id at once, only one sends a message", async () => {
    const { jobs, north, south, orders, drain } = orderApp();
    const start = (own, value) =>
      own.send(orders, "7", "note", value, { start: { body: null } }).catch(({ code }) => code);
    const results = await Promise.all([start(north, "north"), start(south, "south")]);
    expect(results.toSorted()).toEqual(["id-taken", "started"]);
    await drain();
    expect(await jobs.result(orders, "7")).toBe(results[0] === "started" ? "north" : "south");
  });

  test("a customer's jobs get the key unless they name one, and nobody sees or sets the mark", async () => {
    const { jobs, north, south, mails } = mailApp();
    await north.enqueue(mails, 1, { id: "1" });
    await north.enqueue(mails, 2, { id: "2", key: "ada" });
    expect((await jobs.find(mails, "1")).key).toBe("north");
    expect((await north.find(mails, "2")).key).toBe("ada");
    expect((await north.find(mails, "2")).headers).toEqual({});
    expect(await south.find(mails, "2")).toBeUndefined();
    const forged = south.enqueue(mails, 3, { headers: { Eddy_Customer: "north" } });
    expect(await failureOf(forged)).toMatchObject({ code: "invalid-option" });
  });

  test("a customer's calls by id neither see nor change another's run", async () => {
    const { north, south, orders, drain } = orderApp();
    await north.enqueue(orders, null, { id: "7" });
    await drain();
    for (const name of ["find", "journal", "cancel", "runNow"])
      expect(await south[name](orders, "7")).toBeUndefined();
    expect(await south.delete(orders, "7")).toBe(false);
    for (const name of ["pause", "resume", "restart"])
      expect(await failureOf(south[name](orders, "7"))).toMatchObject(UNKNOWN);
    for (const name of ["signal", "send"])
      expect(await failureOf(south[name](orders, "7", "note", "south's"))).toMatchObject(UNKNOWN);
    await drain();
    expect((await north.find(orders, "7")).run.status).toBe("waiting");

    expect(await north.send(orders, "7", "note", "north's")).toBe("delivered");
    await drain();
    expect(await failureOf(south.result(orders, "7", { timeout: 100 }))).toMatchObject({
      code: "result-timeout",
    });
    expect(await south.delete(orders, "7")).toBe(false);
    expect(await north.result(orders, "7")).toBe("north's");
    expect(await north.signal(orders, "7", "late")).toBe("ended");
    await north.restart(orders, "7");
    expect(await south.find(orders, "7")).toBeUndefined();
  });

  test("a customer controls its own plain jobs and those without a mark, but no others", async () => {
    const { jobs, north, south, mails, sent, drain } = mailApp();
    await north.enqueue(mails, "north's", { id: "1", delay: "1h" });
    await jobs.enqueue(mails, "unmarked", { id: "2", key: "north", delay: "1h" });
    await south.enqueue(mails, "south's", { id: "3", delay: "1h" });
    expect(await south.runNow(mails, "1")).toBeUndefined();
    expect(await south.cancel(mails, "1")).toBeUndefined();
    expect(await south.cancel(mails, "2")).toBe("delayed");
    expect(await south.cancel(mails, "3")).toBe("delayed");
    expect(await north.runNow(mails, "1")).toBe("delayed");
    await drain();
    expect(sent).toEqual(["north's"]);
  });

  test("if two customers have a job with one id, each finds and changes only its own", async () => {
    const mails = named({ dedupeWindow: 0 }).handle((job) => job.deadLetter("Bounced"));
    const { north, south, drain } = app(mails);
    await north.enqueue(mails, "north's", { id: "1", unique: "untilStarted" });
    await drain();
    await south.enqueue(mails, "south's", { id: "1", unique: "untilStarted", delay: "1h" });
    expect(await north.find(mails, "1")).toMatchObject({ state: "dead", key: "north" });
    expect(await north.runNow(mails, "1")).toBe("dead");
    expect(await south.find(mails, "1")).toMatchObject({ state: "delayed", key: "south" });
    expect(await north.cancel(mails, "1")).toBe("ready");
    expect(await north.delete(mails, "1")).toBe(false);
    expect(await south.find(mails, "1")).toMatchObject({ state: "delayed", key: "south" });
    expect(await south.delete(mails, "1")).toBe(true);
    expect(await south.find(mails, "1")).toBeUndefined();
  });

  test("a cancel spares another customer's final job with the same id", async () => {
    const mails = named().handle(() => {});
    const { jobs, north, south } = app(mails);
    const whenDone = jobFor(mails, "summary", { id: "summary" });
    const [first] = await north.enqueueMany(mails, [{ body: 1, delay: "1h" }], { whenDone });
    const [second] = await south.enqueueMany(mails, [{ body: 2, delay: "1h" }], { whenDone });
    const { key } = await jobs.find(mails, "summary");
    const [caller, own, spared] = key === "north" ? [north, first, second] : [south, second, first];
    expect(await caller.cancel(mails, "summary")).toBe("delayed");
    expect(await jobs.group(mails, own.group)).toBeUndefined();
    expect(await jobs.group(mails, spared.group)).toBeDefined();
  });

  test("a wait for a result gets none from the id's next customer", async () => {
    const { north, south, mails, drain } = mailApp();
    await north.enqueue(mails, "north's", { id: "1" });
    const waiting = failureOf(north.result(mails, "1"));
    await north.cancel(mails, "1");
    await south.enqueue(mails, "south's", { id: "1" });
    await drain();
    // The record of the cancel lasts until the next job has ended.
    expect((await waiting).code).toBeOneOf(["job-cancelled", "unknown-job"]);
  });

  test("a worker in this process hands a result only to its customer", async () => {
    const gate = Promise.withResolvers();
    const mails = named().handle((job) => gate.promise.then(() => job.body), { keepDone: { for: "1h" } });
    const { jobs, north, south } = app(mails);
    await jobs.start();
    await Bun.sleep(100);
    await north.enqueue(mails, "north's", { id: "1" });
    const [own, other] = [north.result(mails, "1"), failureOf(south.result(mails, "1", { timeout: 500 }))];
    gate.resolve();
    expect(await own).toBe("north's");
    expect(await other).toMatchObject({ code: "result-timeout" });
  });

  test("a kept message waits for its own customer's run", async () => {
    const { north, south, orders, drain } = orderApp();
    expect(await south.send(orders, "7", "note", "south's", { keep: "1h" })).toBe("kept");
    await north.enqueue(orders, null, { id: "7" });
    await drain();
    expect((await north.find(orders, "7")).run.status).toBe("waiting");
    await north.delete(orders, "7");
    await south.enqueue(orders, null, { id: "7" });
    await drain();
    expect(await south.result(orders, "7")).toBe("south's");
  });

  test("a group and its last job are their customer's", async () => {
    const { north, south, mails, drain } = mailApp();
    const whenDone = jobFor(mails, "summary", { id: "last" });
    const [{ group }] = await north.enqueueMany(mails, [{ body: 1 }], { whenDone });
    expect(await south.group(mails, group)).toBeUndefined();
    expect(await south.cancelGroup(mails, group)).toBe(false);
    expect(await north.group(mails, group)).toMatchObject({ size: 1 });
    await drain();
    expect(await north.find(mails, "last")).toMatchObject({ key: "north" });
    expect(await south.find(mails, "last")).toBeUndefined();
  });

  test("the jobs that a customer's job creates are that customer's, unless they name another key", async () => {
    const mails = named().handle((job) => job.id, { keepDone: { for: "1h" } });
    const imports = named().handle(async (job) => {
      await job.enqueue(mails, null, { id: "follow-up" });
      await job.enqueue(mails, null, { id: "for south", key: "south" });
    });
    const orders = named().workflow(async (run) => {
      if (run.body === "first") await run.continue("second");
      await run.enqueue(mails, null, { id: "of the run", key: "north" });
      return await run.invoke("mail", mails, null);
    });
    const { north, south, drain } = app(mails, imports, orders);
    await north.enqueue(imports, null);
    await north.enqueue(orders, "first", { id: "7" });
    await drain();
    await drain();
    for (const id of ["follow-up", "of the run", await north.result(orders, "7")]) {
      expect(await north.find(mails, id)).toMatchObject({ id });
      expect(await south.find(mails, id)).toBeUndefined();
    }
    expect(await south.find(orders, "7")).toBeUndefined();
    expect(await south.find(mails, "for south")).toMatchObject({ key: "south" });
  });

  test("a customer's token opens no stream of another's job", async () => {
    const { jobs, north, south, mails, drain } = mailApp();
    await north.enqueue(mails, "north's secret", { id: "1" });
    await drain();
    const read = async (own) =>
      (await jobs.stream(new Request(`http://localhost/?token=${await own.streamToken(mails, "1")}`))).text();
    expect(await read(north)).toContain("north's secret");
    expect(await read(south)).not.toContain("north's secret");
  });
});

function appOn(broker, ...queues) {
  const jobs = createJobs({ queues, broker: () => broker, log() {} });
  apps.push(jobs);
  return jobs;
}

/** Returns a broker that awaits `hook` before each call of a method. */
function before(hooked, broker, hook) {
  const around = async (method, call) => {
    if (method === hooked) await hook();
    return call();
  };
  return wrapBroker(broker, (one) => wrapQueue(one, () => ({}), around));
}

test("a transaction marks its customer's job, refuses a taken id, and can go on", async () => {
  await using client = new SQL(postgres.url);
  const mails = named().handle(() => {});
  const jobs = appOn(new PostgresBroker({ client }), mails);
  await jobs.for("north").enqueue(mails, 1, { id: "1" });
  await client.begin(async (tx) => {
    const south = jobs.for("south").with(tx);
    expect(await failureOf(south.enqueue(mails, 1, { id: "1" }))).toBeInstanceOf(IdTakenError);
    await south.enqueue(mails, 2, { id: "2" });
  });
  expect(await jobs.find(mails, "2")).toMatchObject({ key: "south" });
  expect(await jobs.for("north").find(mails, "2")).toBeUndefined();
});

test("a basic broker gets no key from a customer", async () => {
  const broker = inMemory();
  Object.assign(broker, { capabilities: broker.capabilities.difference(new Set(["full"])) });
  const mails = named().handle(() => {});
  await appOn(broker, mails).for("north").enqueue(mails, 1);
  const opened = broker.queue(mails.name, { leaseMs: 60_000, requestTimeoutMs: 1_000, dedupeWindowMs: 0 });
  await opened.open();
  expect((await opened.peek("ready", 9)).map(({ key }) => key)).toEqual([undefined]);
});

test("a call that fails after a refusal does not count the refused job as accepted", async () => {
  let enqueues = 0;
  const broker = before("enqueue", inMemory(), () => {
    if (++enqueues === 3) throw new BrokerRefusedError("memory", "enqueue", "It is full");
  });
  const mails = named().handle(() => {});
  const jobs = appOn(broker, mails);
  await jobs.for("north").enqueue(mails, 1, { id: "5" });
  const { maxEnqueue } = await jobs.limits(mails);
  const all = Array.from({ length: maxEnqueue + 1 }, (_, n) => ({ id: String(n), body: n }));
  const error = await failureOf(jobs.for("south").enqueueMany(mails, all));
  expect(error).toMatchObject({ code: "enqueue-failed", accepted: 5, uncertain: maxEnqueue - 5 });
});

test("a restart is refused if another key has taken the id meanwhile", async () => {
  const broker = inMemory();
  const orders = named().workflow(() => {});
  const jobs = appOn(broker, orders);
  await jobs.for("north").enqueue(orders, null, { id: "7" });
  await jobs.drain();
  const slow = before("enqueue", broker.connect(), async () => {
    await jobs.delete(orders, "7");
    await jobs.for("south").enqueue(orders, null, { id: "7" });
  });
  expect(await failureOf(appOn(slow, orders).restart(orders, "7"))).toBeInstanceOf(IdTakenError);
  expect(await jobs.find(orders, "7")).toMatchObject({ key: "south" });
});
