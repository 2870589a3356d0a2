/** Refs of jobs in each of Redis' places. The conformance cases have what all brokers share. */
import { expect, test } from "bun:test";
import {
  ACK,
  DEAD,
  ids,
  idsOf,
  job,
  put,
  RELEASE,
  RETRY,
  settle,
  take,
} from "../../../adapters/conformance/steps.ts";
import type { BrokerQueue, QueueRules } from "../../../src/broker.ts";
import { passRedisTime } from "../../support/redis_clock.ts";
import { LONG, redisForFile } from "../../support/redis_fixture.ts";
import { upstashForFile } from "../../support/upstash_model.ts";

const redis = redisForFile();
const upstash = upstashForFile(redis);
const HOUR = 3_600_000;

async function open(rules?: QueueRules) {
  const broker = upstash.connect();
  const queue = broker.queue(redis.name(), { ...LONG, rules }) as Required<BrokerQueue>;
  await queue.open();
  const refsIn = async (state, limit = 1_000) =>
    (await queue.peek(state, limit, { withBodies: false })).map(({ ref }) => ref);
  return { broker, queue, refsIn, key: (name: string) => `eddy:{${queue.name}}:${name}` };
}

test("released, due, paced and lined-up jobs have refs, which find and delete them", async () => {
  const { queue } = await open({ perKey: { rate: { jobs: 1, perMs: HOUR } } });
  await put(queue, job("first", { key: "k" }), job("paced", { key: "k" }), job("lined", { key: "k" }));
  await settle(queue, await take(queue), ACK);
  await put(queue, job("released", { priority: "low" }));
  await settle(queue, await take(queue), RELEASE);
  await put(queue, job("high", { priority: "high" }), job("due", { delayMs: 60_000 }));
  await passRedisTime(redis.server, 60_000);

  const listed = [...(await queue.peek("ready", 9)), ...(await queue.peek("delayed", 9))];
  expect(ids(listed)).toEqual(["high", "due", "released", "lined", "paced"]);
  for (const one of listed) {
    expect(await queue.find(one.id)).toEqual(one);
    expect(await queue.peek(one.state, 9, { search: one.id })).toEqual([one]);
  }
  const refs = listed.map(({ ref }) => ref);
  expect(await queue.findRefs(refs, true)).toEqual(listed);
  expect(await queue.changeRefs("delete", refs)).toEqual(refs);
  expect(await queue.sizes()).toMatchObject({ ready: 0, delayed: 0 });
});

test("a malformed dead letter has a ref", async () => {
  const { queue, refsIn, key } = await open();
  for (const [field, letter] of [
    ["000000000001", "nonsense"],
    ["000000000002", '1|"why"\n000000000001|1|0|0|1|t|ü ü|\nbody'],
  ]) {
    await redis.server.command("HSET", key("dead"), field, letter);
    await redis.server.command("ZADD", key("dead:order"), field, field);
  }
  const refs = await refsIn("dead");
  expect(ids(await queue.findRefs(refs, true))).toEqual(["malformed", "malformed"]);
  expect(await queue.changeRefs("delete", refs)).toEqual(refs);
  expect(await queue.sizes()).toMatchObject({ dead: 0 });
});

test.each([
  ["ready", RETRY],
  ["dead", DEAD],
] as const)("the ref of a %s job names no other job after a failover", async (state, verdict) => {
  const { queue, refsIn, key } = await open();
  await put(queue, "a", "b");
  const [a, b] = await take(queue);
  const counter = String(await redis.server.command("HGET", key("queue"), "place"));
  await settle(queue, [a], verdict);
  const refs = await refsIn(state);
  await queue.clear([state]);
  await redis.server.command("HSET", key("queue"), "place", counter);
  await settle(queue, [b], verdict);
  expect(await queue.changeRefs("delete", refs)).toEqual([]);
  expect(ids(await queue.peek(state, 9))).toEqual(["b"]);
});

test("a ref does not name the same record in another queue", async () => {
  const [one, other] = [await open(), await open()];
  await put(one.queue, "a");
  await redis.server.command("COPY", one.key("ready:1"), other.key("ready:1"));
  expect(await other.queue.changeRefs("delete", await one.refsIn("ready"))).toEqual([]);
  expect(ids(await take(other.queue))).toEqual(["a"]);
});

test.each(["has room", "is full"])("refs reach the head of a long list if the database %s", async (room) => {
  const { queue, refsIn } = await open();
  const all = idsOf("j", 900);
  await put(queue, ...all);
  const refs = await refsIn("ready", 150);
  if (room === "is full") upstash.refuse({ kind: "full", nth: 1 });
  const deleted = await queue.changeRefs("delete", refs).finally(() => upstash.refuse(undefined));
  expect(deleted).toEqual(refs);
  expect(ids(await queue.peek("ready", 1_000))).toEqual(all.slice(150));
});

test.each(["ready", "delayed", "dead"])("30 %s jobs of 300 kB take few requests", async (state) => {
  const { broker, queue, refsIn } = await open();
  const body = "x".repeat(300_000);
  for (const id of idsOf("j", 30)) {
    await put(queue, job(id, { body, delayMs: state === "delayed" ? HOUR : 0 }));
    if (state === "dead") await settle(queue, await take(queue), DEAD);
  }
  const refs = await refsIn(state);
  const found = await queue.findRefs(refs, true);
  expect(found.map((one) => [one.ref, one.body.length])).toEqual(refs.map((ref) => [ref, body.length]));
  const before = broker.requests;
  expect(await queue.changeRefs("delete", refs)).toEqual(refs);
  expect(broker.requests - before).toBeLessThanOrEqual(3);
});

test("deleting pages of a line from last to first leaves no gaps for its next job", async () => {
  const { queue, refsIn, key } = await open({ perKey: { ordered: true } });
  await put(queue, ...idsOf("j", 602).map((id) => job(id, { key: "k" })));
  const running = await take(queue);
  for (let page = 0; page < 3; page++)
    await queue.changeRefs("delete", (await refsIn("ready", 200)).reverse());
  expect(await redis.server.command("HGET", key("lines"), "k")).toEndWith(" 0");
  await settle(queue, running, ACK);
  expect(ids(await take(queue))).toEqual(["j602"]);
});

test("a lookup behind a running debounced job searches no long list", async () => {
  const { broker, queue } = await open();
  await put(queue, job("a", { dedupe: true, unique: "latest" }));
  await take(queue);
  await put(queue, ...idsOf("j", 900));
  const before = broker.requests;
  expect(await queue.find("a", ["ready", "delayed", "dead", "done"], { newestFirst: true })).toBeUndefined();
  expect(broker.requests - before).toBe(1);
});
