// needs: history, redis
/** The producers and workers of 0.11.0 know nothing of an id's key, and must leave no wrong one behind. */
import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { finish, group } from "../../adapters/conformance/group_steps.ts";
import { ACK, DEAD, drain, job, put, settle, take, takeOne } from "../../adapters/conformance/steps.ts";
import type * as Adapter from "../../adapters/redis/mod.ts";
import { LONG, redisForFile } from "../support/redis_fixture.ts";
import { upstashForFile } from "../support/upstash_model.ts";
import { unpack } from "./stored/releases.ts";

const redis = redisForFile();
const upstash = upstashForFile(redis);
const release = unpack("8689419b");
const { RedisBroker }: typeof Adapter = await import(join(release.root, "adapters/redis/mod.ts"));
afterAll(() => release[Symbol.dispose]());

const of = (key, more = {}) => job("x", { dedupe: true, key, ...more });

async function open(dedupeWindowMs = 600_000) {
  const [name, settings] = [redis.name(), { ...LONG, dedupeWindowMs }];
  const old = new RedisBroker({ url: upstash.url, token: "old", onWarning() {} }).queue(name, settings);
  const current = upstash.connect().queue(name, settings);
  await Promise.all([old.open(), current.open()]);
  return { old, current };
}

async function expectPlainDuplicates(queue) {
  for (const key of ["north", "south"])
    expect(await put(queue, of(key))).toEqual([{ id: "x", duplicate: true }]);
}

test("an old job's id has no known key, until a new worker ends it", async () => {
  const { old, current } = await open();
  await put(old, of("north"));
  await expectPlainDuplicates(current);
  await drain(current);
  expect(await put(current, of("south"))).toEqual([{ id: "x", duplicate: true, isHeldByOtherKey: true }]);
  await expectPlainDuplicates(old);
});

test("an old worker finds and ends a new job, whose id then stays taken for its window", async () => {
  const { old, current } = await open();
  await put(current, of("north"));
  expect((await old.find("x")).state).toBe("ready");
  expect(await drain(old)).toHaveLength(1);
  await expectPlainDuplicates(current);
  const leftMs = await redis.server.command("PTTL", `eddy:{${old.name}}:id:x`);
  expect(leftMs).toBeGreaterThan(0);
  expect(leftMs).toBeLessThanOrEqual(600_000);
});

test.each([
  ["old", of("south")],
  ["current", of(undefined)],
])("after an old worker's ack, the next job of the %s code does not get the last key", async (code, next) => {
  const queues = await open(0);
  await put(queues.current, of("north"));
  await drain(queues.old);
  expect(await put(queues[code], next)).toEqual([{ id: "x", duplicate: false }]);
  await expectPlainDuplicates(queues.current);
});

test("old code deletes a dead letter, and its next job does not get that key", async () => {
  const { old, current } = await open();
  await put(current, of("north"));
  await settle(current, await take(current), DEAD);
  await old.deleteDead("x");
  await Bun.sleep(5);
  await put(old, of("south"));
  await expectPlainDuplicates(current);
  await settle(old, await take(old), ACK);
  await expectPlainDuplicates(current);
});

test("the last job of an old group arrives although another key holds its id", async () => {
  const { old, current } = await open();
  await put(current, of("north", { delayMs: 600_000 }));
  await put(old, ...group(old, "g", 1, { pending: of("south") }));
  await finish(current);
  expect(await takeOne(current)).toMatchObject({ key: "south", headers: { eddy_taken: "x" } });
});

test("an old worker completes a new group", async () => {
  const { old, current } = await open();
  await put(current, ...group(current, "g", 1, { pending: of("south") }));
  await finish(old);
  expect(await takeOne(old)).toMatchObject({ id: "x", key: "south" });
});
