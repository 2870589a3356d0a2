/** No script works for long, however many jobs wait and however large they are. Upstash would stop it. */
import { beforeEach, expect, test } from "bun:test";
import { ACK, bytes, DEAD, job, put, RETRY, settle, take } from "../../../adapters/conformance/steps.ts";
import { createJobs, queue as defineQueue } from "../../../runtimes/app/mod.ts";
import { type BrokerQueue, type NewJob, PARENT_HEADER, type QueueRules } from "../../../src/broker.ts";
import { LONG, redisForFile } from "../../support/redis_fixture.ts";
import { countingWork, takeWork } from "../../support/script_work.ts";
import { sized } from "../../support/sized.ts";

/** About 25 ms in gopher-lua. */
const MAX_UNITS = 25_000;
/** Upstash's limit for a reply. */
const MAX_BYTES = 10_000_000;
const WAITING = sized(6_000, 100_000);
const LARGEST = "x".repeat(1_048_576);

const redis = redisForFile();
beforeEach(() => redis.server.command("FLUSHALL"));

const idOf = (n: number) => String(n).padStart(36, "j");

async function open(name = "q", rules?: QueueRules, broker = countingWork(redis)) {
  const queue = broker.queue(name, { ...LONG, leaseMs: 3_600_000, rules }) as Required<BrokerQueue>;
  await queue.open();
  return queue;
}

/** Adds jobs without counting that work. */
async function fill(count: number, optionsOf: (n: number) => Partial<NewJob>) {
  const queue = await open("q", undefined, redis.connect());
  const jobs = Array.from({ length: count }, (_, n) => job(idOf(n), optionsOf(n)));
  while (jobs.length > 0) await put(queue, ...jobs.splice(0, 1000));
}

/** Returns the call's result, if each of its scripts was short. */
async function bounded<T>(call: () => Promise<T>): Promise<T> {
  await takeWork(redis);
  const result = await call();
  const work = await takeWork(redis);
  expect(work).not.toBeEmpty();
  expect(
    work.filter(({ units, bytes }) => units > MAX_UNITS || bytes > MAX_BYTES),
    String(call),
  ).toEqual([]);
  return result;
}

const KINDS: Record<string, (n: number) => Partial<NewJob>> = {
  "with ids": () => ({ dedupe: true }),
  "with many keys": (n) => ({ dedupe: true, key: `key${n >> 1}` }),
  "with one key": () => ({ key: "key" }),
  "that are unique": () => ({ dedupe: true, unique: "latest" }),
  "that have come due": () => ({ delayMs: 1 }),
  "with the largest body": () => ({ dedupe: true, body: LARGEST }),
};

test.each(Object.entries(KINDS))("a backlog of jobs %s", async (_, optionsOf) => {
  const count = optionsOf(0).body ? 24 : WAITING;
  await fill(count, optionsOf);
  const queue = await open();
  await bounded(() => queue.overview());
  const listed = await bounded(() => queue.peek("ready", 3_500, { withBodies: false }));
  expect(new Set(listed.map(({ id }) => id)).size).toBe(Math.min(count, 3_500));
  expect(await bounded(() => queue.peek("ready", 5, { search: idOf(count - 1) }))).toHaveLength(1);
  expect(await bounded(() => queue.peek("ready", 5, { search: "other", isKey: true }))).toEqual([]);
  expect(await bounded(() => queue.find("nobody"))).toBeUndefined();
  expect(await bounded(() => queue.cancel(idOf(1)))).toBe("ready");

  const sizes = [];
  for (const verdict of [ACK, RETRY, DEAD]) {
    const held = [];
    for (let claims = 0; claims < 3; claims++) held.push(...(await bounded(() => take(queue, 256))));
    expect(await bounded(() => settle(queue, held, verdict))).toEqual(held.map(() => "done"));
    sizes.push(held.length);
  }
  expect(await bounded(() => queue.peek("dead", 1000, { search: "cannot" }))).toHaveLength(sizes[2]);
  expect(await bounded(() => queue.redrive({ limit: 1000 }))).toBe(sizes[2]);
  const batch = await bounded(() => queue.moveOut(1000));
  expect(await bounded(() => queue.clear(["ready"]))).toBe(count - 1 - sizes[0] - batch.jobs.length);
});

test.each(Object.entries({ ...KINDS, "that are delayed": () => ({ dedupe: true, delayMs: 3_600_000 }) }))(
  "the refs of jobs %s",
  async (_, optionsOf: (n: number) => Partial<NewJob>) => {
    const { body, delayMs = 0 } = optionsOf(0);
    await fill(body ? 24 : 2_000, optionsOf);
    const queue = await open();
    const state = delayMs > 1 ? "delayed" : "ready";
    const listed = await bounded(() => queue.peek(state, body ? 24 : 400, { withBodies: false }));
    const refs = listed.map(({ ref }) => ref).reverse();
    expect(await bounded(() => queue.findRefs(refs, true))).toHaveLength(refs.length);
    const [first, second] = [refs.slice(0, refs.length / 2), refs.slice(refs.length / 2)];
    expect(await bounded(() => queue.changeRefs("delete", first))).toEqual(first);
    expect(await bounded(() => queue.changeRefs("run", second))).toEqual(state === "delayed" ? second : []);

    for (const action of ["run", "delete"] as const) {
      await settle(queue, await take(queue, 100), DEAD);
      const dead = (await queue.peek("dead", 100, { withBodies: false })).map(({ ref }) => ref);
      expect(await bounded(() => queue.changeRefs(action, dead))).toEqual(dead);
    }
  },
);

test("new rules, and a recount", async () => {
  await open("q", { perKey: { running: 1 } });
  await fill(WAITING, KINDS["with many keys"]);
  const queue = await bounded(() => open("q", { perKey: { running: 2 } }));
  await redis.server.command("HDEL", "eddy:{q}:queue", "counted");
  expect(await bounded(() => take(queue, 16))).toHaveLength(16);
});

test("the cancel of 1,000 children", async () => {
  const queue = await open();
  await put(queue, "parent");
  const children = Array.from({ length: 1000 }, (_, n) => ({ queue: "q", id: idOf(n) }));
  const wait = { names: ["never"], seen: 0, children };
  await settle(queue, await take(queue), { kind: "retry", delayMs: 3_600_000, wait });
  await fill(1000, () => ({ dedupe: true, headers: { [PARENT_HEADER]: "q|parent" } }));
  await bounded(() => queue.cancel("parent"));
  expect(await queue.sizes()).toMatchObject({ ready: 0, delayed: 0 });
});

test.each<[string, (n: number) => object]>([
  ["nothing", () => ({})],
  ["delays", () => ({ delay: "1h" })],
  ["ids and keys", (n) => ({ id: idOf(n), key: `key${n >> 1}` })],
  ["unique ids", (n) => ({ id: idOf(n), unique: "latest" })],
])("enqueueMany of 1,000 jobs with %s", async (_, optionsOf) => {
  const work = defineQueue("q").handle(() => {});
  const jobs = createJobs({ queues: [work], broker: () => countingWork(redis) });
  const many = Array.from({ length: 1000 }, (_, n) => ({ body: n, ...optionsOf(n) }));
  for (let times = 0; times < 2; times++) await bounded(() => jobs.enqueueMany(work, many));
  await jobs.close();
});

test("two verdicts with 1,000 follow-ups that replace others", async () => {
  const queue = await open();
  const enqueue = Array.from({ length: 1000 }, (_, n) => ({
    queue: "other",
    job: job(idOf(n), { dedupe: true, unique: "latest", key: `key${n}` }),
    dedupeWindowMs: 0,
  }));
  await put(queue, "first", "second");
  for (const held of await take(queue)) await bounded(() => settle(queue, [held], { kind: "ack", enqueue }));
});

test("a batch of 1,000 jobs from another broker, which arrives twice", async () => {
  const queue = await open();
  const jobs = Array.from({ length: 1000 }, (_, n) => ({
    ...job(idOf(n), { key: "k" }),
    attempts: 0,
    enqueuedAt: 1,
  }));
  for (let times = 0; times < 2; times++)
    expect(await bounded(() => queue.moveIn({ id: "b", jobs }))).toBe(1000);
  expect(await queue.sizes()).toMatchObject({ ready: 1000 });
});

test("the bodies of other producers", async () => {
  const queue = await open();
  const push = (...bodies: (string | Uint8Array)[]) =>
    redis.server.command("RPUSH", "eddy:{q}:inbox", ...bodies);
  for (const body of [LARGEST, "日本語".repeat(116_000), "a\uFFFDb", new Uint8Array([239, 191, 189, 255])]) {
    await push(body);
    const [delivery] = await bounded(() => take(queue));
    expect(Buffer.compare(bytes(delivery.body), bytes(body))).toBe(0);
  }
  await push(...Array(3000).fill("{}"));
  expect(await bounded(() => queue.peek("ready", 1500))).toHaveLength(1500);
});

test("the pages of a long run", async () => {
  const queue = await open();
  const names = Array.from({ length: 1000 }, (_, n) => `run:${idOf(0)}:${n}`);
  await queue.writeRecords(
    names.map((name) => ({ name, version: "1", value: "page" })),
    [],
  );
  const { records } = await bounded(() => queue.readRecords({ kind: "range", after: "a", before: "z" }));
  expect(records.map(({ name }) => name)).toEqual(names.sort());
});
