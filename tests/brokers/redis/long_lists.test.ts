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
  for (let page = {}; listed.length === 0 || page.cursor;) {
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
  let steps = 0;
  // Sends each step of a pipeline by itself, because other clients can come between them.
  const proxy = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    idleTimeout: 0,
    async fetch(request) {
      const { pathname } = new URL(request.url);
      const headers = new Headers(request.headers);
      headers.delete("content-length");
      const send = async (body) => {
        const init = { method: "POST", headers, body: JSON.stringify(body) };
        const reply = await (await fetch(new URL(pathname, redis.gateway.url), init)).text();
        // Only a step of the search returns so many dead letters.
        if (reply.split("Refused").length > 10 && ++steps === stepsBefore)
          await other.bulk("delete", { key: "bob" });
        return JSON.parse(reply);
      };
      if (!pathname.endsWith("pipeline")) return Response.json(await send(await request.json()));
      const replies = [];
      for (const step of await request.json()) replies.push(...(await send([step])));
      return Response.json(replies);
    },
  });
  const jobs = createJobs({
    broker: () => redis.connect({ url: proxy.url.origin }),
    queues: [work],
    log() {},
  });
  await using _ = {
    [Symbol.asyncDispose]: () =>
      Promise.all([jobs.close(), other.close(), proxy.stop(true)]).then(redis.stop),
  };
  for (const [count, key] of [
    [1_000, "bob"],
    [2_000, "eve"],
    [1_000, "bob"],
    [2_000, "eve"],
    [1_000, "eve"],
  ]) {
    const { failed } = await other.counts(work);
    await other.enqueueMany(
      work,
      many(count, (body) => ({ body, key: key === "eve" && body % 40 === 0 ? "ada" : key })),
    );
    while ((await other.counts(work)).failed < failed + count) await other.drain({ budget: { maxWait: 0 } });
  }
  expect(await jobs.bulk("redrive", { key: "ada" })).toEqual({ changed: 125, refused: [] });
  expect(await other.counts(work)).toMatchObject({ ready: 125, failed: 4_875 });
});
