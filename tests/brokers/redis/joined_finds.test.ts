/** Lookups that are made together share a request. */
import { afterAll, expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { HttpProxy, PASS } from "../../support/http_proxy.ts";

const redis = await startRedisOverHttp();
const proxy = await HttpProxy.start(redis.gateway.url);
afterAll(() => proxy.stop().then(redis.stop));

/** Enqueues the bodies. The result finds the first ten and an absent job, and returns the requests for that. */
async function finder(stack: AsyncDisposableStack, bodies: string[], options = {}) {
  const work = queue<string>(`q${crypto.randomUUID()}`).handle(() => {});
  const broker = () => redis.connect({ url: proxy.url, ...options });
  const jobs = stack.adopt(createJobs({ broker, queues: [work], log() {} }), (one) => one.close());
  const many = bodies.map((body) => ({ body }));
  const ids = (await jobs.enqueueMany(work, many)).slice(0, 10).map(({ id }) => id);
  await jobs.counts(work);
  return async () => {
    const before = proxy.requests;
    const found = await Promise.all(["absent", ...ids].map((id) => jobs.find(work, id)));
    const expected = bodies.slice(0, 10).map((body) => JSON.stringify(body));
    expect(found.map((job) => job?.body)).toEqual([undefined, ...expected]);
    return proxy.requests - before;
  };
}

test("they build one index, and then take one request", async () => {
  await using stack = new AsyncDisposableStack();
  const find = await finder(
    stack,
    Array.from({ length: 2_000 }, (_, n) => `${n}`),
  );
  expect(await find()).toBeLessThanOrEqual(8);
  expect(await find()).toBe(1);
});

test("large jobs do not add up to a reply that a host would refuse", async () => {
  await using stack = new AsyncDisposableStack();
  const bodies = Array.from({ length: 10 }, (_, n) => `${n}`.repeat(n % 2 ? 30_000 : 10));
  const find = await finder(stack, bodies, { maxReplyBytes: 70_000 });
  const sizes: number[] = [];
  const answer = async (forward) => {
    const text = await (await forward()).text();
    sizes.push(text.length);
    return new Response(text);
  };
  proxy.script = () => ({ kind: "own", answer });
  await find();
  expect(Math.max(...sizes)).toBeWithin(30_000, 70_000);
});

test("without pipelines, each takes its own request", async () => {
  await using stack = new AsyncDisposableStack();
  const answer = () => new Response("Not found", { status: 404 });
  proxy.script = (_, path) => (path === "/pipeline" ? { kind: "own", answer } : PASS);
  const find = await finder(stack, Array(10).fill("a"));
  await find();
  expect(await find()).toBe(11);
});
