/** Tests the work with single jobs where it is hard: long queues, moving jobs, large texts and refusals. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { ACK, ids, idsOf, job, put, RETRY, settle, take } from "../../../adapters/conformance/steps.ts";
import { RedisBroker } from "../../../adapters/redis/mod.ts";
import type { BrokerQueue, Delivery, FollowUp, JobState, Verdict } from "../../../src/broker.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { answering, HttpProxy, passing } from "../../support/http_proxy.ts";
import { passRedisTime } from "../../support/redis_clock.ts";
import { LONG, redisForFile } from "../../support/redis_fixture.ts";

const redis = redisForFile();
let front: HttpProxy;
beforeAll(async () => {
  front = await HttpProxy.start(redis.gateway.url);
});
afterAll(() => front.stop());

function followUp(queue: string, id: string, more: Partial<FollowUp> = {}): FollowUp {
  return { queue, job: job(id), dedupeWindowMs: 0, ...more };
}

async function fill(queue: BrokerQueue, prefix: string, count: number, delayMs: number): Promise<void> {
  for (let at = 0; at < count; at += 1000) {
    await put(queue, ...idsOf(`${prefix}${at}-`, 1000).map((id) => job(id, { delayMs })));
  }
}

/** Calls `act` after the first request of the next scan. Two requests try to get an index before it. */
function afterFirstRequest(act: () => Promise<unknown>): void {
  let requests = 0;
  front.script = answering(async (forward) => {
    const response = await forward();
    requests += 1;
    if (requests === 3) await act();
    return response;
  });
}

test("a search without an index takes several requests, and finds a job that moves meanwhile", async () => {
  const queue = await redis.fresh();
  const distant = new RedisBroker({ url: front.url, token: redis.gateway.token, onWarning: () => {} });
  const searching = distant.queue(queue.name, LONG);
  await searching.open();
  const key = (name: string) => `eddy:{${queue.name}}:${name}`;
  await put(queue, "first", job("soon", { delayMs: 3_600_000 }));
  await fill(queue, "r", 25_000, 0);
  await fill(queue, "d", 25_000, 7_200_000);

  await redis.server.command("SET", key("delayed:ids"), "in the way of the index");
  const before = distant.requests;
  expect(await searching.find!("nobody")).toBeUndefined();
  expect(distant.requests - before).toBeGreaterThan(2);

  const found: (JobState | undefined)[] = [];
  // The oldest job is claimed before the search reaches it.
  let held: readonly Delivery[] = [];
  afterFirstRequest(async () => {
    held = await take(queue, 1);
  });
  found.push((await searching.find!("first"))?.state);
  // It comes due, and a claim moves it behind the ready jobs.
  afterFirstRequest(async () => {
    const [member] = (await redis.server.command("ZRANGE", key("delayed"), "0", "0")) as [string];
    await redis.server.command("ZADD", key("delayed"), "1", member);
    await take(queue, 1);
  });
  found.push((await searching.find!("soon"))?.state);
  front.script = passing;
  expect(ids(held)).toEqual(["first"]);
  expect(found).toEqual(["held", "ready"]);
  expect([await searching.cancel!("soon"), await searching.cancel!("soon")]).toEqual(["ready", undefined]);
  expect(await searching.runNow!("d0-1")).toBe("delayed");
  expect((await searching.find!("d0-1"))?.state).toBe("ready");
  await distant.close();
});

test("a newer job replaces a finished one with the same id", async () => {
  const queue = await redis.fresh();
  const again = job("daily", { dedupe: true });
  const free = redis.connect().queue(queue.name, { ...LONG, dedupeWindowMs: 0 });
  for (const verdict of [{ kind: "ack", keep: { forMs: 60_000, most: 9 } }, ACK] as Verdict[]) {
    await put(free, again);
    expect((await queue.find!("daily"))?.state).toBe("ready");
    await settle(queue, await take(queue), verdict);
    expect((await queue.find!("daily"))?.state).toBe(verdict === ACK ? undefined : "done");
  }
});

test("finished jobs expire, and cancelled ones are forgotten with their lease", async () => {
  const queue = await redis.fresh();
  await put(queue, "a", "b", "c");
  const [a] = (await take(queue, 1)) as [Delivery];
  await settle(queue, [a], { kind: "ack", keep: { forMs: 1000, most: 9, result: '"r"' } });
  const held = await take(queue);
  for (const { id } of held) await queue.cancel!(id);
  expect(await queue.sizes!()).toMatchObject({ ready: 0, held: 0 });
  expect(await queue.renew([held[0]!.leaseId])).toEqual([{ cancelled: ["b", "c"] }]);
  await passRedisTime(redis.server, LONG.leaseMs);
  expect(await take(queue)).toEqual([]);
  const keys = (await redis.server.command("KEYS", `eddy:{${queue.name}}:done:*`)) as string[];
  expect(keys).toEqual([]);
  expect(await redis.server.command("HGET", `eddy:{${queue.name}}:queue`, "cancelled")).toBeNull();
});

test("an ack adds jobs to a queue that nobody has opened", async () => {
  const queue = await redis.fresh();
  const name = redis.name();
  await put(queue, "a", "b");
  const [a, b] = (await take(queue)) as [Delivery, Delivery];
  await settle(queue, [a], { kind: "ack", enqueue: [followUp(name, "next")] });
  const next = redis.connect().queue(name, LONG);
  await next.open();
  await settle(queue, [b], { kind: "ack", enqueue: [followUp(name, "more")] });
  expect(ids(await take(next))).toEqual(["next", "more"]);
});

test("verdicts that are too large for one request are sent in several, and one that never fits ends its job", async () => {
  const broker = redis.connect({ maxRequestBytes: 200_000 });
  const queue = broker.queue(redis.name(), LONG);
  await queue.open();
  await put(queue, ...idsOf("j", 9));
  const deliveries = await take(queue);
  const before = broker.requests;
  const results = await queue.settle(
    deliveries.map((delivery, at) => {
      const result = JSON.stringify("x".repeat(at === 4 ? 300_000 : 60_000));
      return { delivery, verdict: { kind: "ack", keep: { forMs: 60_000, most: 99, result } } };
    }),
  );
  expect([...results]).toEqual(deliveries.map(() => "done"));
  expect(broker.requests - before).toBeGreaterThan(4);
  expect(await queue.peek!("done", 99)).toHaveLength(8);
  const [dead] = await queue.peek!("dead", 9);
  expect([dead?.id, dead?.error]).toEqual(["j5", expect.stringContaining("raise maxRequestBytes")]);
});

test("a cluster refuses jobs for another queue: the job becomes a dead letter, and other verdicts count", async () => {
  const own = await startRedisOverHttp({
    config: { "cluster-enabled": "yes", "cluster-require-full-coverage": "no" },
  });
  // This node serves the queue's slot and no other.
  const slot = await own.server.command("CLUSTER", "KEYSLOT", "eddy:{here}:queue");
  await own.server.command("CLUSTER", "ADDSLOTS", String(slot));
  const queue = own.connect().queue("here", LONG);
  const isUp = async () => String(await own.server.command("CLUSTER", "INFO")).includes("cluster_state:ok");
  while (!(await isUp())) await Bun.sleep(5);
  await queue.open();
  await put(queue, "a", "b", "c");
  const [a, b, c] = (await take(queue)) as [Delivery, Delivery, Delivery];
  const results = await queue.settle([
    { delivery: a, verdict: { kind: "ack", enqueue: [followUp("there", "lost")] } },
    { delivery: b, verdict: { kind: "ack", enqueue: [followUp("here", "next")] } },
    { delivery: c, verdict: RETRY },
  ]);
  expect([...results]).toEqual(["done", "done", "done"]);
  const [dead] = await queue.peek!("dead", 9);
  expect(dead?.id).toBe("a");
  expect(dead?.error).toContain("refused to add its next job to the queue there (");
  expect(dead?.error).toContain("without cluster mode");
  expect(ids(await take(queue))).toEqual(["c", "next"]);
  await own.stop();
});
