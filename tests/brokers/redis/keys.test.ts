/**
 * Tests keys, rules and unique ids in Redis beyond the contract: whom a verdict wakes, what is left in Redis,
 * and that all of it works while the memory is full.
 */
import { expect, test } from "bun:test";
import {
  ACK,
  DEAD,
  ids,
  idsOf,
  job,
  leaseId,
  put,
  RELEASE,
  RETRY,
  settle,
  take,
} from "../../../adapters/conformance/steps.ts";
import type { BrokerQueue, Delivery, NewJob, QueueRules } from "../../../src/broker.ts";
import { passRedisTime } from "../../support/redis_clock.ts";
import { LONG, redisForFile } from "../../support/redis_fixture.ts";

const redis = redisForFile();

async function open(rules: QueueRules, name = redis.name()): Promise<BrokerQueue> {
  const queue = redis.connect().queue(name, { ...LONG, rules });
  await queue.open();
  return queue;
}

function of(key: string, count: number, more: Partial<NewJob> = {}): NewJob[] {
  return idsOf(key, count).map((id) => job(id, { key, ...more }));
}

/** Acks the deliveries and claims in one request. Returns the new deliveries. */
async function ackAndClaim(queue: BrokerQueue, held: readonly Delivery[], max: number) {
  const claim = { leaseId: leaseId(), max, waitMs: 0 };
  const settlements = held.map((delivery) => ({ delivery, verdict: ACK }));
  return (await queue.exchange!({ settle: settlements, renew: [], claim })).claimed!.deliveries;
}

/** Returns how many messages a call publishes. */
async function published(call: () => Promise<unknown>): Promise<number> {
  await redis.server.command("CONFIG", "RESETSTAT");
  await call();
  const stats = String(await redis.server.command("INFO", "commandstats"));
  return Number(/^cmdstat_publish:calls=(\d+)/m.exec(stats)?.[1] ?? 0);
}

test("a verdict wakes idle workers only if it leaves them something to do", async () => {
  for (const rules of [{ running: 2 }, { perKey: { running: 2 } }]) {
    const queue = await open(rules);
    await put(queue, ...of("a", 6));
    const [first, second] = [await take(queue, 1), await take(queue, 1)];
    let next: readonly Delivery[] = [];
    expect(await published(async () => (next = await ackAndClaim(queue, first, 1)))).toBe(0);
    expect(ids(next)).toEqual(["a3"]);
    expect(await published(() => settle(queue, second, ACK))).toBe(1);
    // Nobody was held up by this one.
    expect(await published(() => settle(queue, next, ACK))).toBe(0);
  }
  const free = await open({});
  await put(free, ...of("a", 6));
  const held = await take(free, 3);
  expect(await published(() => settle(free, held, ACK))).toBe(0);
});

test("nothing is left of a key whose jobs are done", async () => {
  const queue = await open({ perKey: { running: 3, rate: { jobs: 1000, perMs: 1000 } } });
  await put(queue, ...of("a", 5), ...of("b", 1), job("c", { dedupe: true, unique: "latest" }));
  for (let done = 0; done < 7;) {
    const deliveries = await take(queue);
    done += deliveries.length;
    await settle(queue, deliveries, ACK);
    await passRedisTime(redis.server, 10);
  }
  await passRedisTime(redis.server, 61_000);
  const key = (name: string) => `eddy:{${queue.name}}:${name}`;
  const keys = (await redis.server.command("KEYS", key("*"))) as string[];
  // The times of the last jobs may be left. The next job with a key removes them.
  expect(keys.filter((one) => one !== key("paces"))).toEqual([key("queue")]);
  await put(queue, job("d", { key: "d" }));
  await take(queue);
  expect(await redis.server.command("ZRANGE", key("paces"), "0", "-1")).toEqual(["d"]);
});

test("the latest job with an id replaces the others wherever they wait", async () => {
  const queue = await open({ perKey: { running: 1 } });
  const latest = (id: string, body: string, delayMs = 0) =>
    job(id, { body, delayMs, key: "a", dedupe: true, unique: "latest" });
  await put(queue, latest("x", "1"), latest("y", "1"), latest("z", "1"), latest("y", "2"), latest("z", "2"));
  expect(await queue.sizes!()).toMatchObject({ ready: 3, waiting: 2 });
  const [x] = await take(queue);
  // One is in the line, one is delayed, and one returns to the queue.
  for (let n = 3; n < 20; n += 1) await put(queue, latest("y", `${n}`), latest("z", `${n}`, 60_000));
  await put(queue, latest("x", "2"));
  await settle(queue, [x as Delivery], RETRY);
  expect(await queue.sizes!()).toMatchObject({ ready: 3, delayed: 1 });
  await put(queue, latest("x", "3"));
  const came: string[] = [];
  for (let n = 0; n < 2; n += 1) {
    const [delivery] = await take(queue);
    came.push(`${delivery?.id}${delivery?.body}`);
    await settle(queue, [delivery as Delivery], ACK);
  }
  expect(came).toEqual(["y19", "x3"]);
  expect(await queue.runNow!("z")).toBe("delayed");
  expect((await take(queue)).map(({ id, body }) => `${id}${body}`)).toEqual(["z19"]);
  expect(await queue.sizes!()).toEqual({
    ready: 0,
    delayed: 0,
    held: 1,
    dead: 0,
    paused: false,
    rules: { perKey: { running: 1 } },
  });
});

test("new rules let the jobs run that an old one held back", async () => {
  const queue = await open({ perKey: { ordered: true } });
  await put(queue, ...of("a", 3));
  expect(ids(await take(queue))).toEqual(["a1"]);
  await open({}, queue.name);
  expect(ids(await take(queue))).toEqual(["a2", "a3"]);
});

test("a limit counts the jobs that were held before it was set", async () => {
  const queue = await open({});
  await put(queue, ...idsOf("a", 5));
  const held = await take(queue, 2);
  await open({ running: 3 }, queue.name);
  expect(ids(await take(queue))).toEqual(["a3"]);
  await queue.cancel!("a1");
  expect(await take(queue)).toEqual([]);
  await settle(queue, held.slice(0, 1), ACK);
  expect(ids(await take(queue))).toEqual(["a4"]);
  await queue.abandon!([held[0]?.leaseId ?? ""]);
  expect(ids(await take(queue))).toEqual(["a2"]);
});

test("jobs that acks add to another queue take turns there", async () => {
  const queue = await open({});
  const other = await open({});
  await put(queue, "first");
  const enqueue = of("a", 3).map((one) => ({ queue: other.name, job: one, dedupeWindowMs: 0 }));
  await settle(queue, await take(queue), { kind: "ack", enqueue });
  expect(await other.sizes!()).toMatchObject({ ready: 3, waiting: 2 });
  expect(ids(await take(other))).toEqual(["a1", "a2", "a3"]);
});

test("a queue with keys, rules and unique ids can be emptied while the memory is full", async () => {
  const queue = await open({ running: 8, rate: { jobs: 1000, perMs: 1000 }, perKey: { running: 2 } });
  const unique = { dedupe: true, unique: "untilStarted" } as const;
  await put(queue, ...of("a", 9, unique), ...of("b", 9), ...idsOf("c", 9));
  await redis.server.command("CONFIG", "SET", "maxmemory", "1");
  try {
    await expect(put(queue, ...of("d", 1))).rejects.toThrow("OOM");
    const verdicts = [RELEASE, RETRY, ACK, DEAD] as const;
    const ended = new Set<string>();
    for (let n = 0; ended.size < 27; n += 1) {
      expect(n).toBeLessThan(200);
      const deliveries = await take(queue, 5);
      expect(deliveries.length).toBeGreaterThan(0);
      const settlements = deliveries.map((delivery, at) => {
        const verdict = verdicts[(n + at) % 4] as (typeof verdicts)[number];
        if (verdict === ACK || verdict === DEAD) ended.add(delivery.id);
        return { delivery, verdict };
      });
      expect(await queue.settle(settlements)).toEqual(deliveries.map(() => "done"));
    }
    expect(await queue.sizes!()).toMatchObject({ ready: 0, delayed: 0, held: 0 });
  } finally {
    await redis.server.command("CONFIG", "SET", "maxmemory", "0");
  }
});
