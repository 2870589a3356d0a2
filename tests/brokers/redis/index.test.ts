/** Tests lookups by id in queues that are long enough to get an index. */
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
import type { BrokerQueue, NewJob } from "../../../src/broker.ts";
import { passRedisTime } from "../../support/redis_clock.ts";
import { LONG, redisForFile } from "../../support/redis_fixture.ts";
import { upstashForFile } from "../../support/upstash_model.ts";

const redis = redisForFile();
const upstash = upstashForFile(redis);

const HOUR = 3_600_000;
const KINDS: Record<string, Partial<NewJob>> = { r: {}, d: { delayMs: HOUR }, k: { key: "k" } };

/** Returns a queue with ready jobs from r1 on, delayed ones from d1 on, and jobs of one key from k1 on. */
async function filled(count: number) {
  const broker = upstash.connect();
  const queue = broker.queue(redis.name(), LONG) as Required<BrokerQueue>;
  await queue.open();
  for (const [prefix, options] of Object.entries(KINDS)) {
    const jobs = idsOf(prefix, count).map((id) => job(id, options));
    while (jobs.length > 0) await put(queue, ...jobs.splice(0, 1000));
  }
  const states = async (...wanted: string[]) => {
    const found = [];
    for (const id of wanted) found.push((await queue.find(id))?.state ?? "absent");
    return found.join(" ");
  };
  return { broker, queue, states, key: (name: string) => `eddy:{${queue.name}}:${name}` };
}

test("after the first lookup, each one is a single request, however jobs move", async () => {
  const { broker, queue, states } = await filled(9000);
  expect(await states("nobody")).toBe("absent");
  for (const verdict of [ACK, DEAD, RETRY, { kind: "retry", delayMs: HOUR }, RELEASE] as const) {
    await settle(queue, await take(queue, 1), verdict);
  }
  const enqueue = [{ queue: queue.name, job: job("next", KINDS.d), dedupeWindowMs: 0 }];
  const other = await redis.fresh();
  await put(other, "first");
  await settle(other, await take(other), { kind: "ack", enqueue });
  await put(queue, job("last", KINDS.k));

  const before = broker.requests;
  expect(await states("r1", "r2", "r3", "r4", "r5")).toBe("absent dead ready delayed ready");
  expect(await states("next", "last", "d4321", "k2", "nobody")).toBe("delayed ready delayed ready absent");
  for (const id of ["r6", "d6", "k1", "k6"]) await queue.cancel(id);
  expect(await queue.runNow("d7")).toBe("delayed");
  expect(await states("r6", "d6", "k1", "k6", "d7")).toBe("absent absent absent absent ready");
  expect(broker.requests - before).toBe(20);
});

test("jobs keep their order, and their entries go with them", async () => {
  const { queue, states, key } = await filled(600);
  await states("nobody");
  await put(queue, "new");
  // A claim in a queue with keys takes at most 100 jobs.
  const claims = async (...sizes: number[]) => {
    const taken = [];
    for (const size of sizes) taken.push(...(await take(queue, size)));
    return taken;
  };
  const held = await claims(...Array(6).fill(100), 2);
  expect(ids(held)).toEqual([...idsOf("r", 600), "k1", "new"]);
  await settle(queue, [...held, ...(await claims(...Array(10).fill(100)))], ACK);
  expect(await redis.server.command("KEYS", key("*:ids"))).toEqual([key("delayed:ids")]);
  await queue.clear(["delayed"]);
  expect(await redis.server.command("KEYS", key("*:ids"))).toEqual([]);
});

test("jobs that share an id are cancelled one by one", async () => {
  const { queue, states } = await filled(600);
  await states("nobody");
  await put(queue, job("d1", KINDS.d), job("d1", KINDS.d));
  for (let n = 0; n < 3; n++) expect(await queue.cancel("d1")).toBe("delayed");
  expect(await states("d1", "d10")).toBe("absent delayed");
});

test("jobs are found that were added or moved without the index", async () => {
  const { states, key } = await filled(600);
  await states("nobody");
  await redis.server.command("ZADD", key("delayed"), "1", "000000009999|1|0|0|1|t|old|\nbody");
  expect(await states("old")).toBe("ready");
  await passRedisTime(redis.server, 1000);
  expect(await states("d1", "nobody")).toBe("delayed absent");
});

test("a full database is searched without an index", async () => {
  const { queue, states } = await filled(9000);
  upstash.refuse({ kind: "full", nth: 1 });
  expect(await states("r1", "d1", "k2", "nobody")).toBe("ready delayed ready absent");
  expect(await queue.cancel("r1")).toBe("ready");
  expect(await states("r1")).toBe("absent");
});

test("no refused write of the first lookup loses, repeats or hides a job", async () => {
  for (let nth = 1, writes = 1; nth <= writes; nth++) {
    for (const kind of ["once", "full", "command"] as const) {
      const { queue, states } = await filled(600);
      upstash.refuse({ kind, nth });
      expect(await states("r1")).toBe("ready");
      writes = Math.max(writes, upstash.writes + Number(upstash.writes >= nth));
      upstash.refuse(undefined);
      expect(await states("r1", "r600", "d1", "k2", "nobody")).toBe("ready ready delayed ready absent");
      expect(await queue.sizes()).toMatchObject({ ready: 1200, delayed: 600 });
    }
  }
});

test("a stop at any write of the first lookup leaves no copy, and hides no job", async () => {
  for (let nth = 1, writes = 1; nth <= writes; nth++) {
    const queue = upstash.connect().queue(redis.name(), LONG) as Required<BrokerQueue>;
    await queue.open();
    await put(queue, ...idsOf("r", 1000));
    upstash.refuse({ kind: "stop", nth });
    expect(await queue.find("r1")).toMatchObject({ state: "ready" });
    writes = upstash.writes + Number(upstash.writes >= nth);
    upstash.refuse(undefined);
    expect(await queue.cancel("r1")).toBe("ready");
    expect(ids(await take(queue, 1000))).toEqual(idsOf("r", 1000).slice(1));
  }
});
