/** Tests managing a queue with large numbers or unusual arguments. */
import { expect, test } from "bun:test";
import {
  ACK,
  DEAD,
  drain,
  ids,
  idsOf,
  job,
  leaseId,
  put,
  settle,
  take,
} from "../../../adapters/conformance/steps.ts";
import type { BrokerQueue, JobState } from "../../../src/broker.ts";
import { QueueAbsentError } from "../../../src/errors.ts";
import { passRedisTime } from "../../support/redis_clock.ts";
import { LONG, redisForFile } from "../../support/redis_fixture.ts";

const redis = redisForFile();

async function bury(queue: BrokerQueue, wanted: readonly string[]): Promise<void> {
  for (let at = 0; at < wanted.length; at += 1000) await put(queue, ...wanted.slice(at, at + 1000));
  for (let left = wanted.length; left > 0; left -= 1000) await settle(queue, await take(queue, 1000), DEAD);
}

test("a redrive with a repeated id requeues the dead letter once", async () => {
  const queue = await redis.fresh();
  await bury(queue, ["a", "b"]);
  expect(await queue.redrive!({ ids: ["b", "b", "b"], limit: 10 })).toBe(1);
  expect(ids(await drain(queue))).toEqual(["b"]);
  expect(await queue.sizes!()).toMatchObject({ ready: 0, dead: 1 });
});

test("several dead letters with one id are all kept, and similar ids are not confused", async () => {
  const queue = await redis.fresh();
  await bury(queue, ["a", "a", "ab", "a}", "a"]);
  expect(await queue.redrive!({ ids: ["a"], limit: 2 })).toBe(2);
  expect(await queue.redrive!({ ids: ["a"], limit: 10 })).toBe(1);
  expect(ids(await queue.peek!("dead", 10))).toEqual(["ab", "a}"]);
});

test("thousands of dead letters are listed, requeued in order, and counted", async () => {
  const queue = await redis.fresh();
  const wanted = idsOf("d", 9500);
  await bury(queue, wanted);
  expect(ids(await queue.peek!("dead", 9000))).toEqual(wanted.slice(0, 9000));
  expect(await queue.redrive!({ limit: 2300 })).toBe(2300);
  expect(ids(await drain(queue))).toEqual(wanted.slice(0, 2300));
  expect(await queue.redrive!({ ids: wanted.slice(2300, 3800), limit: Number.POSITIVE_INFINITY })).toBe(1500);
  expect(await queue.redrive!({ limit: Number.POSITIVE_INFINITY })).toBe(5700);
  expect(await queue.sizes!()).toMatchObject({ ready: 7200, dead: 0 });
  expect(await queue.clear!(["ready"])).toBe(7200);
});

test("thousands of jobs are searched with several short requests", async () => {
  const queue = await redis.fresh();
  const wanted = idsOf("d", 9_500);
  await bury(queue, wanted);
  const find = async (state: JobState, search: string, newestFirst = false, limit = 10) =>
    ids(await queue.peek!(state, limit, { search, newestFirst }));
  expect(await find("dead", "D9500")).toEqual(["d9500"]);
  expect(await find("dead", "d1", true, 2)).toEqual(["d1999", "d1998"]);
  expect(await find("dead", "00", true, 9_500)).toEqual(wanted.filter((id) => id.includes("00")).reverse());
  expect(await queue.redrive!({ limit: 9_000 })).toBe(9_000);
  await put(queue, job("due", { delayMs: 1_000 }), job("later", { delayMs: 1e9 }));
  await passRedisTime(redis.server, 1_000);
  expect(await find("ready", "8999")).toEqual(["d8999"]);
  expect(await find("ready", "e")).toEqual(["due"]);
  expect(await find("delayed", "e")).toEqual(["later"]);
});

test("clearing thousands of jobs frees their ids", async () => {
  const queue = await redis.fresh();
  const own = (prefix: string, count: number) => idsOf(prefix, count).map((id) => job(id, { dedupe: true }));
  for (let n = 0; n < 11; n += 1) await put(queue, ...own(`a${n}.`, 1000));
  await put(queue, "plain");
  expect(await queue.clear!(["ready"])).toBe(11_001);
  const again = await put(queue, ...own("a0.", 500), ...own("a10.", 500));
  expect(again.some((one) => one.duplicate)).toBe(false);
});

test("ids and jobs of the previous version still work", async () => {
  const queue = await redis.fresh();
  // Earlier versions kept an id for a window from the enqueue, and its job had no mark.
  await redis.server.command("SET", `eddy:{${queue.name}}:id:a`, "1", "PX", "60000");
  await put(queue, "a");
  expect(await put(queue, job("a", { dedupe: true }))).toEqual([{ id: "a", duplicate: true }]);
  expect(await settle(queue, await take(queue), ACK)).toEqual(["done"]);
  expect(await put(queue, job("a", { dedupe: true }))).toEqual([{ id: "a", duplicate: true }]);
  await passRedisTime(redis.server, 60_000);
  expect(await put(queue, job("a", { dedupe: true }))).toEqual([{ id: "a", duplicate: false }]);
});

test("a lease of a thousand jobs works when they are settled one by one", async () => {
  const queue = await redis.fresh();
  await put(queue, ...idsOf("a", 1000));
  const deliveries = await take(queue, 1000);
  const even = deliveries.filter((_, at) => at % 2 === 0);
  expect(new Set(await settle(queue, even, ACK))).toEqual(new Set(["done"]));
  await queue.abandon!([deliveries[0]!.leaseId]);
  const again = await settle(queue, deliveries, ACK);
  expect([...again]).toEqual(deliveries.map((_, at) => (at % 2 === 0 ? "done" : "lost")));
  expect((await take(queue, 1000)).length).toBe(500);
});

test("listing ready jobs does not change leases or due jobs", async () => {
  const queue = await redis.fresh();
  await put(queue, job("late", { delayMs: 1 }), "a");
  await Bun.sleep(3);
  expect(ids(await queue.peek!("ready", 10))).toEqual(["a", "late"]);
  await put(queue, "b");
  expect(ids(await take(queue))).toEqual(["a", "b", "late"]);
});

test("a list that is too large for one response is read in several, in every state", async () => {
  const name = "managed-large";
  const queueOf = async (more: object) => {
    const queue = redis.connect(more).queue(name, LONG);
    await queue.open();
    return queue;
  };
  const queue = await queueOf({});
  const large = (prefix: string, more: object = {}) =>
    idsOf(prefix, 9).map((id) =>
      job(id, { body: `${id}\n${"x".repeat(1_000)}`, headers: { trace: id }, ...more }),
    );
  await put(queue, ...large("dead-"));
  await settle(queue, await take(queue, 9), DEAD);
  await put(queue, ...large("held-", { priority: "low" }), ...large("held-"));
  const held = await take(queue, 18);
  await settle(queue, held.slice(3, 6), ACK);
  await put(queue, ...large("back-"));
  await settle(queue, await take(queue, 9), { kind: "release" });
  await put(
    queue,
    ...large("new-"),
    ...large("low-", { priority: "low" }),
    ...large("late-", { delayMs: 60_000 }),
  );
  const narrow = await queueOf({ maxReplyBytes: 2_500 });
  for (const [state, count] of [
    ["ready", 27],
    ["delayed", 9],
    ["held", 15],
    ["dead", 9],
  ] as const) {
    const whole = await queue.peek!(state, 1_000);
    expect([state, whole.length]).toEqual([state, count]);
    const before = redis.gateway.counts.requests;
    expect(await narrow.peek!(state, 1_000)).toEqual(whole);
    expect(redis.gateway.counts.requests - before).toBeGreaterThan(count / 4);
    expect(await narrow.peek!(state, 5)).toHaveLength(5);
    const heads = await narrow.peek!(state, 1_000, { withBodies: false });
    expect(heads).toEqual(whole.map((one) => ({ ...one, body: "" })));
  }
});

test("a redrive that is too large for one script continues until all are requeued, with and without ids", async () => {
  const queue = await redis.fresh();
  const wanted = idsOf("r", 14);
  const jobs = wanted.map((id) => job(id, { body: "x".repeat(1_000_000) }));
  for (const one of jobs) await put(queue, one);
  for (let left = jobs.length; left > 0;) {
    const some = await take(queue, 100);
    await settle(queue, some, DEAD);
    left -= some.length;
  }
  const before = redis.gateway.counts.requests;
  expect(await queue.redrive!({ ids: wanted.slice(0, 7), limit: 100 })).toBe(7);
  expect(redis.gateway.counts.requests - before).toBe(2);
  expect(await queue.redrive!({ limit: 6 })).toBe(6);
  expect(await queue.redrive!({ limit: 100 })).toBe(1);
  expect(ids(await queue.peek!("ready", 100, { withBodies: false }))).toEqual(wanted);
});

test("a limit of 0 returns nothing", async () => {
  const queue = await redis.fresh();
  await bury(queue, ["a"]);
  for (const limit of [0, -1, Number.NaN]) {
    expect(await queue.redrive!({ limit })).toBe(0);
    expect(await queue.peek!("dead", limit)).toEqual([]);
  }
  expect(await queue.peek!("dead", Number.POSITIVE_INFINITY)).toHaveLength(1);
  await queue.abandon!([]);
  expect(await queue.renew([])).toEqual([]);
  expect(await queue.renew([leaseId()])).toEqual(["lost"]);
});

test("a missing queue that is opened to look at it is refused, and not created", async () => {
  const broker = redis.connect();
  const look = () => broker.queue("missing", { ...LONG, create: false }).open();
  expect(await look().catch((error) => error)).toBeInstanceOf(QueueAbsentError);
  expect(await broker.queues(10_000)).not.toContain("missing");
  // Another producer creates it.
  await redis.server.command("RPUSH", "eddy:{missing}:inbox", "1");
  await look();
  expect(await broker.queues(10_000)).toContain("missing");
});
