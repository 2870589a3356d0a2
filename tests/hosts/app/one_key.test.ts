// needs: redis
/** Cancelling a key and `keepDead`, within the limits of Cloudflare's free plan. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { sized } from "../../support/sized.ts";
import { until } from "../../support/until.ts";
import { Workerd } from "../../support/workerd.ts";

const JOBS = sized(20_000, 100_000);
const OF_KEY = 4_000;

describe.each(["objects", "redis"])("%s", (store) => {
  const stack = new AsyncDisposableStack();
  let workerd: Workerd;
  beforeAll(async () => {
    const redis =
      store === "redis" ? stack.adopt(await startRedisOverHttp(), (one) => one.stop()) : undefined;
    workerd = await Workerd.start({
      entry: join(import.meta.dir, "one_key_worker.ts"),
      bindings: redis
        ? { UPSTASH_REDIS_REST_URL: redis.gateway.url, UPSTASH_REDIS_REST_TOKEN: redis.gateway.token }
        : {},
      objects: redis ? {} : { EDDY_QUEUE: "QueueObject" },
      rules: { requests: 50, connections: 6 },
    });
    stack.defer(() => workerd.stop());
  });
  afterAll(() => stack.disposeAsync());

  test(`one key among ${JOBS} jobs is cancelled, over several requests if need be`, async () => {
    for (let added = 0; added < JOBS;) added += await workerd.json<number>(`/fill/${JOBS / OF_KEY}`);
    let [requests, reply]: [number, { ended: boolean; cursor?: string }] = [0, { ended: false }];
    while (!reply.ended && ++requests < 30) reply = await workerd.json(`/cancel/${reply.cursor ?? ""}`);
    console.log(`${store}: ${OF_KEY} of ${JOBS} jobs in ${requests} requests`);
    const half = (JOBS - OF_KEY) / 2;
    expect(await workerd.json<object>("/left")).toEqual({
      ready: half,
      delayed: half,
      running: 0,
      failed: 0,
      ofKey: [],
    });
    expect([reply.ended, requests > 1]).toEqual([true, store === "redis"]);
  });

  const counts = (path: string) => workerd.json<Record<string, number>>(path);
  const drained = async (path: string) => {
    if (store === "redis") expect(await workerd.scheduled()).toBe("ok");
    return await counts(path);
  };

  test("one cancel ends 30 chains", async () => {
    await workerd.json("/chains");
    const draining = drained("/links");
    let reply: { ended: boolean; cursor?: string } = { ended: false };
    do reply = await workerd.json(`/cancel/${reply.cursor ?? ""}`);
    while (reply.cursor !== undefined);
    await draining;
    expect([reply.ended, await drained("/links")]).toEqual([
      true,
      { ready: 0, delayed: 0, running: 0, failed: 0 },
    ]);
  });

  test("none of 20 queued children begins after their parent's cancel", async () => {
    await workerd.json("/parent");
    await until("the children wait", async () => (await drained("/children")).ready === 20);
    await workerd.json("/cancelParent");
    await until("a worker has seen them", async () => {
      const { ready, running } = await drained("/children");
      return ready! + running! === 0;
    });
    expect((await counts("/children")).failed).toBe(0);
  });

  test("repeating a cancel without its cursor finishes it", async () => {
    await workerd.json("/few");
    let calls = 1;
    while (!(await workerd.json("/cancelFew"))) expect(++calls).toBeLessThanOrEqual(4);
    console.log(`${store}: five queues in ${calls} calls`);
    expect(await workerd.json<unknown>("/fewLeft")).toEqual([[], [], []]);
  });

  test("keepDead removes failed runs, also after the queue has gone idle", async () => {
    expect(await workerd.json<unknown[]>("/fail")).toHaveLength(12);
    await until("no run is left", async () => {
      await Bun.sleep(200);
      if (store === "redis") expect(await workerd.scheduled()).toBe("ok");
      return (await workerd.json("/failed")) === 0;
    });
  });
});
