/** A long list takes several steps, which overlap, and the first jobs leave meanwhile. */
import { expect, test } from "bun:test";
import { RedisTcpBroker } from "../../../adapters/redis/tcp/mod.ts";
import { createJobs, PermanentError, queue } from "../../../runtimes/app/mod.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { answering, HttpProxy } from "../../support/http_proxy.ts";
import { startRedis } from "../../support/redis_server.ts";
import { until } from "../../support/until.ts";

test("no job is skipped, and none is listed twice", async () => {
  const redis = await startRedisOverHttp();
  const work = queue("work");
  const other = createJobs({ broker: () => redis.connect(), log() {} });
  const ids = Array.from({ length: 2_500 }, (_, n) => `j${n}`);
  await other.enqueueMany(
    work,
    ids.map((id, n) => ({ body: n, id, delay: 3_600_000 + n * 1_000 })),
  );
  let gone = 0;
  const proxy = await HttpProxy.start(redis.gateway.url);
  proxy.script = answering((forward) => other.runNow(work, ids[gone++]).then(forward));
  const jobs = createJobs({ broker: () => redis.connect({ url: proxy.url }), log() {} });
  await using _ = {
    [Symbol.asyncDispose]: () => Promise.all([jobs.close(), other.close(), proxy.stop()]).then(redis.stop),
  };
  const listed = [];
  for (let page = {}; listed.length === 0 || page.cursor; ) {
    page = await jobs.peek(work, { state: "delayed", limit: 1_000, cursor: page.cursor });
    listed.push(...page.jobs.map(({ id }) => id));
  }
  expect(listed).toEqual(ids.slice(ids.indexOf(listed[0])));
});

const many = (length, make) => Array.from({ length }, (_, n) => make(n));

test.each(["ready", "delayed", "held", "dead", "done"] as const)(
  "a search for a key in the %s jobs fills its limit, and lists no job twice",
  async (state) => {
    const redis = await startRedis();
    const broker = new RedisTcpBroker({ url: redis.url, onWarning() {} });
    const finish = Promise.withResolvers();
    const work = queue("work").handle(
      async () => {
        if (state === "held") await finish.promise;
        if (state === "dead") throw new PermanentError("Refused");
      },
      { concurrency: 3_600, keepDone: { for: "1h" }, lease: "5m" },
    );
    const jobs = createJobs({
      broker: () => new RedisTcpBroker({ url: redis.url }),
      queues: [work],
      log() {},
    });
    await using _ = {
      async [Symbol.asyncDispose]() {
        finish.resolve(null);
        await Promise.all([jobs.close(), broker.close()]).finally(() => redis.stop());
      },
    };
    const delay = state === "delayed" ? "1h" : 0;
    await jobs.enqueueMany(
      work,
      many(3_600, (body) => ({ body, key: body % 2 === 0 ? "ada" : "bob", delay })),
    );
    if (state !== "ready") await jobs.start();
    const stored = broker.queue("work", { leaseMs: 60_000, requestTimeoutMs: 60_000, dedupeWindowMs: 0 });
    await stored.open();
    await until("all have that state", async () => (await stored.peek(state, 3_600)).length === 3_600);
    const found = await stored.peek(state, 1_700, { search: "ada", isKey: true });
    expect([found.length, new Set(found.map(({ id }) => id)).size]).toEqual([1_700, 1_700]);
  },
);

test.each([
  ["between two requests", 1],
  ["between the steps of a request", 2],
])("a redrive by key skips no dead letter if others leave %s", async (_when, stepsBefore) => {
  const redis = await startRedisOverHttp();
  const work = queue("work").handle(() => Promise.reject(new PermanentError("Refused")), {
    concurrency: 200,
  });
  const other = createJobs({ broker: () => redis.connect(), queues: [work], log() {} });
  const proxy = await HttpProxy.start(redis.gateway.url);
  const jobs = createJobs({ broker: () => redis.connect({ url: proxy.url }), queues: [work], log() {} });
  await using _ = {
    [Symbol.asyncDispose]: () => Promise.all([jobs.close(), other.close(), proxy.stop()]).then(redis.stop),
  };
  for (const [count, key] of [
    [1_000, "bob"],
    [2_000, "ada"],
    [1_000, "bob"],
    [3_000, "ada"],
  ]) {
    const { failed } = await other.counts(work);
    await other.enqueueMany(work, Array(count).fill({ body: 0, key }));
    while ((await other.counts(work)).failed < failed + count)
      await other.drain({ budget: { maxWaitMs: 0 } });
  }
  let steps = 0;
  const countingSteps = answering(async (forward) => {
    const reply = await (await forward()).arrayBuffer();
    // Only a step of the search is so long.
    if (reply.byteLength > 50_000 && ++steps === stepsBefore) await other.bulk("delete", { key: "bob" });
    return new Response(reply);
  });
  // Without pipelines, each step is a request of its own.
  proxy.script = (n, path) =>
    path.includes("pipeline")
      ? { kind: "own", answer: () => new Response("", { status: 404 }) }
      : countingSteps(n, path);
  expect(await jobs.bulk("redrive", { key: "ada" })).toEqual({ changed: 5_000, refused: [] });
  expect(await other.counts(work)).toMatchObject({ ready: 5_000, failed: 0 });
});
