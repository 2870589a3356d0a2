/** Tests Upstash's quotas and its Lua interpreter, against a model of them in front of a real Redis. */
import { describe, expect, test } from "bun:test";
import {
  ACK,
  bytes,
  DEAD,
  ids,
  idsOf,
  job,
  put,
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

async function opened(rules: QueueRules = {}, name = redis.name()) {
  const queue = upstash.connect().queue(name, { ...LONG, rules }) as Required<BrokerQueue>;
  await queue.open();
  return { queue, key: (end: string) => `eddy:{${name}}:${end}` };
}

/** Acks all jobs, two at a time. Returns their ids. */
async function work(queue: BrokerQueue): Promise<string[]> {
  const held = await take(queue, 2);
  await settle(queue, held, ACK);
  return held.length === 0 ? [] : [...ids(held), ...(await work(queue))];
}

describe("a full database", () => {
  const rules = { running: 2, perKey: { ordered: true } };
  const keyed = (id: string) => job(id, { key: id[0], dedupe: true });

  test("keeps its jobs through refused claims and enqueues", async () => {
    const { queue } = await opened();
    await put(queue, ...idsOf("a", 6));
    upstash.refuse({ kind: "full", nth: 1 });
    await expect(take(queue)).rejects.toThrow("DB capacity quota exceeded");
    await expect(put(queue, keyed("b"))).rejects.toThrow("DB capacity quota exceeded");
    upstash.refuse(undefined);
    expect(await put(queue, keyed("b"))).toMatchObject([{ duplicate: false }]);
    expect(await work(queue)).toEqual([...idsOf("a", 6), "b"]);
  });

  test.each([false, true])("can be opened, read and emptied (with the ready jobs: %p)", async (clearsAll) => {
    const { queue, key } = await opened(rules);
    await put(queue, ...["d", "a1", "a2", "a3", "a4", "b1", "b2"].map(keyed));
    await settle(queue, await take(queue, 1), DEAD);
    const held = await take(queue, 1);
    await redis.server.command("RPUSH", key("inbox"), "body");
    upstash.refuse({ kind: "full", nth: 1 });

    expect(await settle(queue, held, ACK)).toEqual(["done"]);
    await opened(rules, queue.name);
    expect(await queue.cancel("a3")).toBe("ready");
    expect(await queue.clear(["dead"])).toBe(1);
    expect(ids(await queue.peek("ready", 9)).sort()).toEqual(["a2", "a4", "b1", "b2"]);
    if (clearsAll) expect(await queue.clear(["ready"])).toBe(5);

    upstash.refuse(undefined);
    await put(queue, keyed("a3"));
    const ran = await work(queue);
    expect(ran.filter((id) => id.startsWith("a"))).toEqual(clearsAll ? ["a3"] : ["a2", "a4", "a3"]);
    expect(ran).toHaveLength(clearsAll ? 1 : 6);
  });
});

test.each(["ready:1", "lines"])("workers empty a queue whose key %s is at its size limit", async (end) => {
  const { queue, key } = await opened({ perKey: { ordered: true } });
  const jobs = [
    ...idsOf("keyed", 10).map((id) => job(id, { key: "k" })),
    ...idsOf("plain", 10).map((id) => job(id)),
    ...idsOf("due", 20).map((id, n) => job(id, { delayMs: 60_000, key: n % 2 ? "k" : undefined })),
  ];
  await put(queue, ...jobs);
  await passRedisTime(redis.server, 60_000);
  upstash.refuse({ kind: "size", key: key(end), items: 5 });
  await expect(put(queue, "new", job("new", { key: "k" }))).rejects.toThrow("record size exceeded");
  await settle(queue, await take(queue, 2), RETRY);
  const ran = await work(queue);
  expect(ran.toSorted()).toEqual(ids(jobs).sort());
  expect(ran.filter((id) => id.startsWith("keyed"))).toEqual(idsOf("keyed", 10));
});

describe("in gopher-lua", () => {
  const long = "x".repeat(1_000_000);

  test("long bodies in the inbox arrive", async () => {
    const { queue, key } = await opened();
    for (const body of [bytes(long), bytes(`ä${long}`), new Uint8Array(100_000).fill(255)]) {
      await redis.server.command("RPUSH", key("inbox"), body);
      expect(Buffer.from(bytes((await take(queue))[0]!.body)).equals(body)).toBe(true);
    }
  });

  test("long bodies, saved texts and results can be listed and moved", async () => {
    const [{ queue }, { queue: other }] = [await opened(), await opened()];
    await put(queue, "kept", job("later", { body: long, delayMs: 3_600_000 }));
    const keep = { forMs: 600_000, most: 1, result: `"${long}"` };
    await settle(queue, await take(queue), { kind: "ack", saved: long, keep });
    expect(ids(await queue.peek("done", 9, { withBodies: false }))).toEqual(["kept"]);
    expect(await other.moveIn((await queue.moveOut(9))!)).toBe(1);
  });

  test("thousands of due jobs can be listed", async () => {
    const { queue } = await opened();
    for (let n = 0; n < 6; n++) await put(queue, ...idsOf("j", 1000).map((id) => job(id, { delayMs: 1 })));
    await passRedisTime(redis.server, 1);
    expect(await queue.peek("ready", 6000)).toHaveLength(6000);
  });

  test("one lease can enqueue thousands of jobs", async () => {
    const { queue } = await opened();
    await put(queue, "a", "b", "c");
    const enqueue = idsOf("next", 1000).map((id) => ({ queue: queue.name, job: job(id), dedupeWindowMs: 0 }));
    expect(await settle(queue, await take(queue), { kind: "ack", enqueue })).toEqual([
      "done",
      "done",
      "done",
    ]);
    expect(await queue.sizes()).toMatchObject({ ready: 3000, held: 0 });
  });

  test("a lease counts its jobs right after a signal and a cancel", async () => {
    const { queue } = await opened();
    await put(queue, ...idsOf("j", 12));
    const [signalled, cancelled] = ids(await take(queue)) as [string, string];
    await queue.signal(signalled, "x", "1");
    await queue.cancel(cancelled);
    expect(await queue.sizes()).toMatchObject({ held: 11 });
  });

  test("a record that was cut off in its wait can be cancelled", async () => {
    const { queue, key } = await opened();
    await redis.server.command("HSET", key("queue"), "related", "1");
    await redis.server.command("RPUSH", key("ready:1"), "000000000001|1|0|0|1|t|cut|\r x");
    expect(await queue.cancel("cut")).toBe("ready");
  });

  test("the newest dead letters are listed, and a search leaves other letters than ASCII alone", async () => {
    const { queue } = await opened();
    await put(queue, ...idsOf("j", 100));
    await settle(queue, await take(queue), { kind: "dead", error: "Viel Ärger" });
    const newest = await queue.peek("dead", 50, { newestFirst: true });
    expect(ids(newest)).toEqual(idsOf("j", 100).slice(50).reverse());
    expect(await queue.peek("dead", 1, { search: "viel ÄRGER" })).toHaveLength(1);
    expect(await queue.peek("dead", 1, { search: "ärger" })).toHaveLength(0);
  });
});
