/** Calls that take several scripts have the results of one, and fit into a free Worker's 50 requests. */
import { afterEach, expect, test } from "bun:test";
import { once } from "node:events";
import { DEAD, ids, idsOf, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import { RedisTcpBroker } from "../../../adapters/redis/tcp/mod.ts";
import { createJobs, jobFor, queue } from "../../../runtimes/app/mod.ts";
import type { Broker } from "../../../src/broker.ts";
import { withChangedScripts } from "../../support/changed_scripts.ts";
import { LONG, redisForEachTest } from "../../support/redis_fixture.ts";
import { sized } from "../../support/sized.ts";

const apps = [];
afterEach(() => Promise.all(apps.splice(0).map((jobs) => jobs.close())));
const redis = redisForEachTest();

const work = queue("work").handle(() => {});
const numbered = (count: number, optionsOf = (_n: number) => ({})) =>
  Array.from({ length: count }, (_, n) => ({ body: n, ...optionsOf(n) }));

async function appOn(broker: Broker = redis.connect()) {
  const jobs = createJobs({ queues: [work], broker: () => broker, log: () => {} });
  apps.push(jobs);
  const stored = broker.queue("work", LONG);
  await stored.open();
  return { jobs, broker, stored };
}

/** Returns a broker whose nth script with this text fails before it begins. */
const failingAt = (nth: number, text: string) =>
  withChangedScripts(redis, (script) =>
    script.includes(text)
      ? `if redis.call('INCR', 'scripts') == ${nth} then return {err = 'ERR stopped'} end ${script}`
      : script,
  );

test("a large backlog takes few requests", async () => {
  const count = sized(20_000, 100_000);
  const { jobs, broker, stored } = await appOn();
  const within = async (jobsPerRequest: number, call: () => Promise<unknown>) => {
    const before = broker.requests;
    const result = await call();
    // The others open the queue, load scripts and size the steps.
    expect(broker.requests - before, String(call)).toBeLessThanOrEqual(count / jobsPerRequest + 8);
    return result;
  };
  await within(1_000, () =>
    jobs.enqueueMany(
      work,
      numbered(count, (n) => ({ id: `j${n}`, key: `k${n >> 1}` })),
    ),
  );
  expect(await within(8_000, () => jobs.find(work, "j0"))).toMatchObject({ state: "ready" });
  expect(await within(Infinity, () => jobs.cancel(work, "j1"))).toBe("ready");
  const page = await within(50_000, () => jobs.peek(work, { state: "ready", key: "k9999" }));
  expect(ids(page.jobs)).toEqual(["j19998", "j19999"]);
  expect(await within(5_000, () => stored.clear(["ready"]))).toBe(count - 1);
});

test("an enqueue whose second step fails keeps its order, and names its duplicates", async () => {
  const { jobs, stored } = await appOn(failingAt(3, "'incomplete'"));
  await put(stored, job("j450", { dedupe: true, delayMs: 3_600_000 }));
  const results = await jobs.enqueueMany(
    work,
    numbered(1000, (n) => ({ id: `j${n + 1}`, key: "k" })),
  );
  expect(ids(results.filter(({ duplicate }) => duplicate))).toEqual(["j450"]);
  expect(ids(await stored.peek("ready", 2000))).toEqual(idsOf("j", 1000).toSpliced(449, 1));
});

test("a Redis that fills up takes all steps of an enqueue, or none", async () => {
  const { jobs, stored } = await appOn();
  await jobs.enqueue(work, 0);
  const used = Number(/used_memory:(\d+)/.exec(await redis.server.command("INFO", "memory"))[1]);
  await redis.server.command("CONFIG", "SET", "maxmemory", String(used + 2_000_000));
  const many = numbered(1000, () => ({ body: "x".repeat(500), key: "k" }));
  let accepted = 1;
  while (await jobs.enqueueMany(work, many).catch(() => false)) accepted += 1000;
  expect([(await stored.sizes()).ready, accepted > 1]).toEqual([accepted, true]);
});

test("raw jobs, as of the route for batches, are enqueued by one script", async () => {
  const { jobs } = await appOn(failingAt(0, "'incomplete'"));
  await jobs.enqueueRaw(
    work,
    numbered(1000, () => ({ body: "1", key: "k" })),
  );
  expect(await redis.server.command("GET", "scripts")).toBe("1");
});

test.each([0, 3_600_000])("a clear keeps the job that follows a cleared group after %i ms", async (delay) => {
  const { jobs } = await appOn();
  const whenDone = jobFor(work, "last", { id: "last", delay });
  await jobs.enqueueMany(work, numbered(3), { whenDone, onCancelled: "continue" });
  await jobs.enqueueMany(
    work,
    numbered(600, (n) => ({ delay: (n % 2) * 7_200_000 })),
  );
  expect(await jobs.clear(work, { state: ["ready", "delayed"] })).toBe(603);
  expect(await jobs.find(work, "last")).toMatchObject({ state: delay ? "delayed" : "ready" });
});

test("a redrive keeps to its limit and its order", async () => {
  const { jobs, stored } = await appOn();
  await put(stored, ...idsOf("j", 600));
  await settle(stored, await take(stored, 600), DEAD);
  expect(await jobs.redrive(work, { limit: 250 })).toMatchObject({ redriven: 250 });
  expect(await stored.redrive({ ids: idsOf("j", 590).reverse(), limit: 1000 })).toBe(340);
  expect(ids(await take(stored, 600))).toEqual(idsOf("j", 590));
});

test("a list of jobs that grow has each one once", async () => {
  const stored = redis.connect({ maxReplyBytes: 300_000 }).queue("work", LONG);
  await stored.open();
  const all = idsOf("j", 4000).map((id, n) => job(id, { body: "x".repeat(n % 1300 === 1299 ? 400_000 : 1) }));
  while (all.length > 0) await put(stored, ...all.splice(0, 1000));
  for (const search of ["", "j"])
    expect(ids(await stored.peek("ready", 5000, { search }))).toEqual(idsOf("j", 4000));
});

test("a batch whose second step fails goes on there", async () => {
  const stored = failingAt(2, "'batch:'").queue("work", LONG);
  await stored.open();
  const batch = { id: "b", jobs: idsOf("j", 350).map((id) => ({ ...job(id), attempts: 0, enqueuedAt: 1 })) };
  await expect(stored.moveIn(batch)).rejects.toThrow("(ERR)");
  expect(await stored.moveIn(batch)).toBe(350);
  expect(ids(await take(stored, 1000))).toEqual(idsOf("j", 350));
});

test("records of 12 MB come in replies that Upstash allows", async () => {
  const broker = redis.connect();
  const stored = broker.queue("work", LONG);
  await stored.open();
  const names = idsOf("page", 60);
  for (const name of names)
    await stored.writeRecords([{ name, version: "1", value: "x".repeat(200_000) }], []);
  const before = broker.requests;
  const { records } = await stored.readRecords({ kind: "named", names });
  expect([records.map(({ name }) => name), broker.requests - before]).toEqual([names, 3]);
});

test("verdicts whose second step fails count once when they are sent again", async () => {
  const { stored } = await appOn(failingAt(3, "to_settle"));
  await put(stored, ...idsOf("j", 300));
  const held = await take(stored, 300);
  await expect(settle(stored, held, DEAD)).rejects.toMatchObject({ unchanged: false });
  expect(await settle(stored, held, DEAD)).toEqual(held.map(() => "done"));
  expect(await stored.sizes()).toMatchObject({ held: 0, dead: 300 });
});

test("claims build the index for a message within the requests of one cron", async () => {
  const { jobs, broker, stored } = await appOn();
  await jobs.enqueueMany(work, numbered(20_000));
  const messages = [{ kind: "cancel", queue: "work", id: "nobody" }];
  await settle(stored, await take(stored, 1), { kind: "ack", messages });
  const before = broker.requests;
  expect(await take(stored, 1)).toHaveLength(1);
  expect(broker.requests - before).toBeLessThan(10);
});

test("each step adds to the timeout of its request", async () => {
  await using silent = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch: ({ signal }) => once(signal, "abort").then(() => new Response()),
  });
  const stored = redis.connect({ url: silent.url.origin }).queue("work", { ...LONG, requestTimeoutMs: 10 });
  const keyed = idsOf("j", 200).map((id) => job(id, { key: "k" }));
  await expect(stored.enqueue("r", keyed, { mayBePartial: true })).rejects.toThrow("within 510 ms");
});

test("a claim of jobs with keys is limited to one step only over HTTP", async () => {
  const [http, tcp] = [
    await appOn(),
    await appOn(new RedisTcpBroker({ url: redis.server.url, prefix: "tcp" })),
  ];
  for (const { jobs } of [http, tcp])
    await jobs.enqueueMany(
      work,
      numbered(300, (n) => ({ key: `k${n}` })),
    );
  expect([(await take(http.stored, 256)).length, (await take(tcp.stored, 256)).length]).toEqual([100, 256]);
});
