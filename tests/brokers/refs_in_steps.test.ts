// needs: redis, nats
/** An action by refs takes all listed jobs and counts them, also when it needs several steps or is repeated. */
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../runtimes/app/mod.ts";
import { startTemplate } from "../hosts/workers/free_plan.ts";
import { startRedisOverHttp } from "../support/gateway.ts";
import { STORES } from "../support/workflow_stores.ts";

const headers = { authorization: "Bearer a-token-for-this-test" };

async function open(start, options = {}) {
  const store = await start();
  const work = queue<string>("q0").handle(() => {}, options);
  const jobs = createJobs({ broker: () => store.connect(), queues: [work], log() {} });
  const routes = jobs.dashboard({ token: "a-token-for-this-test" });
  return {
    store,
    work,
    jobs,
    readyRefs: async () =>
      (await jobs.peek(work, { state: "ready", limit: 1_000 })).jobs.map(({ ref }) => ref),
    async delete(options) {
      const init = { method: "POST", headers, body: JSON.stringify(options) };
      return (await routes(new Request("http://localhost/v1/queues/q0/delete", init))).json();
    },
    async [Symbol.asyncDispose]() {
      await jobs.close();
      await store.stop();
    },
  };
}

test("on NATS, deleting the last job of a key with two turns leaves the refs of its other jobs valid", async () => {
  await using app = await open(STORES.nats, { limits: { perKey: { running: 2 } } });
  await app.jobs.drain();
  await app.jobs.enqueueMany(app.work, Array(3).fill({ body: "listed", key: "acme" }));
  const refs = await app.readyRefs();
  expect(await app.delete({ refs: refs.slice(2) })).toMatchObject({ deleted: 1 });
  expect(await app.delete({ refs: refs.slice(0, 2) })).toMatchObject({ deleted: 2, stale: [] });
  expect(await app.readyRefs()).toEqual([]);
});

test("a repeat that arrives before the first request has ended gets the true count", async () => {
  await using app = await open(startRedisOverHttp);
  await app.jobs.enqueueMany(app.work, Array(20).fill({ body: "listed" }));
  const options = { refs: await app.readyRefs(), requestId: "repeated" };
  for (const reply of await Promise.all([app.delete(options), app.delete(options)]))
    expect(reply).toMatchObject({ deleted: 20, stale: [] });
});

test("a Worker on the free plan deletes 100 large jobs on Redis within its requests", async () => {
  await using app = await open(startRedisOverHttp);
  await using worker = await startTemplate({ redis: app.store.gateway });
  const large = Array(10).fill({ body: "x".repeat(1_000_000) });
  for (let n = 0; n < 10; n++) await app.jobs.enqueueMany(app.work, large);
  let [deleted, left] = [0, await app.readyRefs()];
  while (left.length > 0) {
    const reply = await worker.workerd.json("/v1/queues/q0/delete", {
      method: "POST",
      headers: { authorization: "Bearer test" },
      body: JSON.stringify({ refs: left, requestId: crypto.randomUUID() }),
    });
    [deleted, left] = [deleted + reply.deleted, reply.left];
  }
  expect(deleted).toBe(100);
  expect((await worker.workerd.records()).filter(({ refused }) => refused > 0)).toEqual([]);
});
