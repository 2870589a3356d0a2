/** Tests subscriptions that are missing, broken or dead. */
import { expect, test } from "bun:test";
import { put, take } from "../../../adapters/conformance/steps.ts";
import { allowedSilenceMs } from "../../../adapters/redis/http/subscriber.ts";
import { RedisBroker, type RedisBrokerOptions } from "../../../adapters/redis/mod.ts";
import type { BrokerQueue } from "../../../src/broker.ts";
import { BrokerError, BrokerRefusedError } from "../../../src/errors.ts";
import { startGateway } from "../../../tools/gateway/gateway.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { answering, HttpProxy, PASS } from "../../support/http_proxy.ts";
import { redisForFile } from "../../support/redis_fixture.ts";

const redis = redisForFile();

async function opened(
  url: string,
  options: Partial<RedisBrokerOptions> = {},
  timeoutMs = 10_000,
): Promise<BrokerQueue> {
  const broker = new RedisBroker({ url, token: "test-token", ...options });
  const queue = broker.queue("watched", {
    leaseMs: 60_000,
    requestTimeoutMs: timeoutMs,
    dedupeWindowMs: 60_000,
  });
  await queue.open();
  return queue;
}

function listener() {
  const ended = Promise.withResolvers<Error>();
  let wakes = 0;
  let ends = 0;
  return {
    ended: ended.promise,
    get wakes() {
      return wakes;
    },
    get ends() {
      return ends;
    },
    onWake: () => {
      wakes += 1;
    },
    onEnd: (error: Error) => {
      ends += 1;
      ended.resolve(error);
    },
  };
}

async function until(condition: () => boolean): Promise<void> {
  const deadline = performance.now() + 10_000;
  while (!condition()) {
    if (performance.now() > deadline) throw new Error("waited in vain");
    await Bun.sleep(2);
  }
}

const subscribers = async () =>
  ((await redis.server.command("PUBSUB", "NUMSUB", "eddy:{watched}:wake")) as [string, number])[1];

async function untilSubscribers(count: number): Promise<void> {
  const deadline = performance.now() + 10_000;
  while ((await subscribers()) !== count) {
    if (performance.now() > deadline) throw new Error(`waited in vain for ${count} subscribers`);
    await Bun.sleep(2);
  }
}

test("a watch is subscribed when it resolves, and leaves nothing behind when it is closed", async () => {
  const queue = await opened(redis.gateway.url);
  const { onWake, onEnd } = listener();
  const watch = await queue.watch!(onWake, onEnd);
  expect(await subscribers()).toBe(1);
  await watch.close();
  await watch.close();
  await untilSubscribers(0);
});

test("a cancelled job is named, whatever its id looks like, and wakes nobody", async () => {
  const queue = await opened(redis.gateway.url);
  const heard = listener();
  const jobIds = ["a,ping", "message,cancelled,1"];
  await put(queue, ...jobIds);
  await take(queue);
  const cancelled: string[] = [];
  const watch = await queue.watch!(heard.onWake, heard.onEnd, (id) => cancelled.push(id));
  for (const id of jobIds) await queue.cancel!(id);
  await until(() => cancelled.length === 2);
  expect([cancelled, heard.wakes]).toEqual([jobIds, 0]);
  await watch.close();
});

test("without such an endpoint, a watch fails with a temporary error, and everything else works", async () => {
  const front = await HttpProxy.start(redis.gateway.url);
  const answers = [
    () => Response.json({ error: "ERR not found" }, { status: 404 }),
    () => Response.json({ result: null }),
    () => new Response("<html>no</html>", { status: 500 }),
    () => new Response("data: hello\n\n", { headers: { "content-type": "text/event-stream" } }),
  ];
  const queue = await opened(front.url);
  for (const answer of answers) {
    front.script = (_n, path) => (path.includes("/subscribe/") ? { kind: "own", answer } : PASS);
    const { onWake, onEnd } = listener();
    const error = await queue.watch!(onWake, onEnd).then(
      () => undefined,
      (caught: unknown) => caught,
    );
    expect(error).toBeInstanceOf(BrokerError);
    expect(error).not.toBeInstanceOf(BrokerRefusedError);
  }
  await put(queue, "a");
  await front.stop();
});

test("a watch without a confirmation fails after the time limit", async () => {
  const front = await HttpProxy.start(redis.gateway.url);
  const queue = await opened(front.url, {}, 200);
  front.script = answering(
    () =>
      new Response(
        new ReadableStream({ start: (stream) => stream.enqueue(new TextEncoder().encode(": hello\n\n")) }),
        { headers: { "content-type": "text/event-stream" } },
      ),
  );
  const { onWake, onEnd } = listener();
  await expect(queue.watch!(onWake, onEnd)).rejects.toThrow("did not answer within 200 ms");
  front.script = () => ({ kind: "halfOpen" });
  await expect(queue.watch!(onWake, onEnd)).rejects.toThrow("did not answer within 200 ms");
  await front.stop();
});

test("a temporary failure does not mean that the server has no subscriptions", async () => {
  const front = await HttpProxy.start(redis.gateway.url);
  const queue = await opened(front.url);
  const { onWake, onEnd } = listener();
  for (const [status, words] of [
    [503, "answered with an error (HTTP 503)"],
    [429, "answered with an error (HTTP 429)"],
    [404, "offers no subscriptions (HTTP 404)"],
  ] as const) {
    front.script = answering(() => new Response("<html>later</html>", { status }));
    await expect(queue.watch!(onWake, onEnd)).rejects.toThrow(words);
  }
  await front.stop();
});

test("a wrong token is a final error here too", async () => {
  const front = await HttpProxy.start(redis.gateway.url);
  const queue = await opened(front.url);
  front.script = answering(() => new Response("{}", { status: 401 }));
  const { onWake, onEnd } = listener();
  await expect(queue.watch!(onWake, onEnd)).rejects.toBeInstanceOf(BrokerRefusedError);
  await front.stop();
});

test("the end of a stream is reported once", async () => {
  const gateway = startGateway({ redis: redis.server.url, token: "test-token" });
  const queue = await opened(gateway.url);
  const one = listener();
  await queue.watch!(one.onWake, one.onEnd);
  await gateway.stop();
  expect(await one.ended).toBeInstanceOf(BrokerError);
  await Bun.sleep(20);
  expect(one.ends).toBe(1);
});

test("a stream that ends because Redis was lost is reported", async () => {
  const own = await startRedisOverHttp();
  const queue = await opened(own.gateway.url);
  const one = listener();
  await queue.watch!(one.onWake, one.onEnd);
  await own.server.kill();
  expect(await one.ended).toBeInstanceOf(BrokerError);
  await own.stop();
});

test("a dead connection is noticed", async () => {
  const own = await startRedisOverHttp({}, { pingMs: 20 });
  const queue = await opened(own.gateway.url, { watchSilenceMs: 100 }, 200);
  const one = listener();
  await queue.watch!(one.onWake, one.onEnd);
  // Heartbeats keep it alive.
  await Bun.sleep(400);
  expect(one.ends).toBe(0);
  own.server.freeze();
  expect((await one.ended).message).toContain("silent");
  own.server.thaw();
  await own.stop();
});

test("a gateway ends a subscription whose Redis hangs", async () => {
  const own = await startRedisOverHttp({}, { pingMs: 20, redisTimeoutMs: 300 });
  const queue = await opened(own.gateway.url);
  const one = listener();
  await queue.watch!(one.onWake, one.onEnd);
  own.server.freeze();
  expect((await one.ended).message).toContain("the server closed it");
  own.server.thaw();
  await own.stop();
});

test("two missing heartbeats cause a check, and an early one does not change the expected interval", () => {
  expect(allowedSilenceMs(undefined, 60_000)).toBe(60_000);
  expect(allowedSilenceMs(2_000, 60_000)).toBe(4_000);
  expect(allowedSilenceMs(1, 60_000)).toBe(1_000);
  expect(allowedSilenceMs(45_000, 60_000)).toBe(60_000);
  expect(allowedSilenceMs(2_000, 100)).toBe(100);
});

test("a silent server without heartbeats is checked and kept if it responds, without waking anybody", async () => {
  const own = await startRedisOverHttp({}, { pingMs: 3_600_000 });
  const queue = await opened(own.gateway.url, { watchSilenceMs: 50 });
  const one = listener();
  const watch = await queue.watch!(one.onWake, one.onEnd);
  const before = own.gateway.counts.requests;
  await until(() => own.gateway.counts.requests >= before + 4);
  expect([one.wakes, one.ends]).toEqual([0, 0]);
  await put(queue, "a");
  await until(() => one.wakes === 1);
  await watch.close();
  await own.stop();
});
