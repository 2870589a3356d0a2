/** A Redis with sentinels: its keys, sentinels that fail, and the errors. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { RedisTcpBroker } from "../../../adapters/redis/tcp/mod.ts";
import { BrokerRefusedError } from "../../../src/errors.ts";
import { LONG } from "../../support/redis_fixture.ts";
import {
  caughtUp,
  NODE_PASSWORD,
  type RedisSentinels,
  SENTINEL_PASSWORD,
  send,
  startSentinels,
} from "../../support/redis_groups.ts";
import { until } from "../../support/until.ts";

const job = (id: string) =>
  [{ id, body: "1", headers: {}, priority: "normal", delayMs: 0, dedupe: false }] as const;

let stack: AsyncDisposableStack;
let group: RedisSentinels;
beforeEach(async () => {
  stack = new AsyncDisposableStack();
  group = stack.use(await startSentinels());
});
afterEach(() => stack.disposeAsync());

function open(url = group.url, requestTimeoutMs = LONG.requestTimeoutMs) {
  const broker = stack.adopt(new RedisTcpBroker({ url, onWarning: () => {} }), (one) => one.close());
  return broker.queue("mail", { ...LONG, requestTimeoutMs });
}

test("a URL of the wrong form, or with a wrong login or name, is refused with its cause", async () => {
  const sentinel = `:${SENTINEL_PASSWORD}@127.0.0.1:${group.sentinels[0]!.port}`;
  const primary = `127.0.0.1:${group.servers[0]!.port}`;
  for (const [url, cause] of [
    [`redis://${sentinel}`, "redis+sentinel://"],
    [`redis://${sentinel}/1`, "redis+sentinel://"],
    [`redis+cluster://${sentinel}`, "redis+sentinel://"],
    [`redis+sentinel://${primary}?name=main&sentinelPassword=${NODE_PASSWORD}`, "is no Sentinel"],
    [group.url.replace("=main", "=hush"), "knows no primary of that name"],
    [group.url.replace(SENTINEL_PASSWORD, "hush"), "sentinelPassword"],
    [group.url.replace(/&.*/, ""), "sentinelPassword"],
    [group.url.replace(NODE_PASSWORD, "hush"), `${primary} refuses the user or the password`],
  ] as const) {
    const error = await open(url)
      .open()
      .catch((error) => error);
    expect([url, error.message]).toEqual([url, expect.stringContaining(cause)]);
    expect(error).toBeInstanceOf(BrokerRefusedError);
    expect(JSON.stringify([error, error.stack, error.cause])).not.toContain("hush");
  }
});

test("the keys are those of a single Redis, and one sentinel is enough to find them", async () => {
  const [first, second, third] = group.sentinels;
  const [primary] = await group.pair();
  first!.freeze();
  await second!.kill();
  const handle = open(group.url.replace("?", "/2?"), 4_000);
  await handle.enqueue("a", job("a"));
  await third!.kill();
  await handle.enqueue("b", job("b"));
  const direct = open(`redis://:${NODE_PASSWORD}@127.0.0.1:${primary.port}/2`);
  await direct.open();
  expect(await direct.sizes!()).toMatchObject({ ready: 2 });

  await first!.kill();
  await expect(open(group.url, 1_000).enqueue("c", job("c"))).rejects.toMatchObject({
    unchanged: true,
    message: expect.stringMatching(/^Cannot find the primary: .*ECONNREFUSED/),
  });
});

test("another sentinel reports the failover if the first has gone, and no write is sent twice", async () => {
  const handle = open(group.url, 90_000);
  await handle.open();
  await handle.enqueue("a", job("a"));
  await group.sentinels[0]!.kill();
  const [primary, replica] = await group.pair();
  await send(primary, "CLIENT PAUSE 90000 WRITE");
  await caughtUp(primary, replica);
  const held = Promise.all([handle.clear!(["ready"]).catch((error) => error), handle.sizes!()]);
  await send(group.sentinels[1]!, "SENTINEL FAILOVER main");
  expect(await held).toMatchObject([{ unchanged: false }, { ready: 1 }]);
});

test("a failover is noticed although the sentinel that was asked hangs", async () => {
  const handle = open(group.url, 90_000);
  await handle.open();
  await handle.enqueue("a", job("a"));
  const [primary, replica] = await group.pair();
  await caughtUp(primary, replica);
  group.sentinels[0]!.freeze();
  await send(group.sentinels[1]!, "SENTINEL FAILOVER main");
  // The old primary now cannot tell of the failover either.
  primary.freeze();
  expect(await handle.sizes!()).toMatchObject({ ready: 1 });
}, 120_000);

test("one sentinel that does not know the name does not refuse for all", async () => {
  await send(group.sentinels[0]!, "SENTINEL REMOVE main");
  expect(await open().enqueue("a", job("a"))).toMatchObject([{ duplicate: false }]);
});

test("a queue that the replica never had is reported as lost", async () => {
  const [primary, replica] = await group.pair();
  await send(replica, "CONFIG SET masterauth wrong");
  await send(primary, "CLIENT KILL TYPE replica");
  const handle = open(group.url, 60_000);
  await handle.open();
  await primary.kill();
  // A promotion closes the replica's connections.
  await until("it has taken over", async () =>
    (await send(replica, "ROLE").catch(String)).startsWith("master"),
  );
  await expect(handle.sizes!()).rejects.toThrow("jobs may be lost");
});

test("keys that the new primary evicted long ago do not stop a worker", async () => {
  const [primary, replica] = await group.pair();
  await send(primary, "SET cached 1");
  await caughtUp(primary, replica);
  await send(replica, "CONFIG SET replica-ignore-maxmemory no");
  await send(replica, "CONFIG SET maxmemory-policy allkeys-lru");
  await send(replica, "CONFIG SET maxmemory 1");
  await until("it has evicted a key", async () => /evicted_keys:1/.test(await send(replica, "INFO stats")));
  await send(replica, "CONFIG SET maxmemory 0");
  await send(replica, "CONFIG SET maxmemory-policy noeviction");

  const options = { url: group.url, onWarning: () => {}, verifyEveryMs: 1 };
  const handle = stack.adopt(new RedisTcpBroker(options), (one) => one.close()).queue("mail", LONG);
  const claim = () => handle.claim({ leaseId: crypto.randomUUID(), max: 1, waitMs: 0 });
  await handle.open();
  await group.failOver();
  await handle.sizes!();
  await handle.enqueue("a", job("a"));
  expect((await claim()).deliveries).toHaveLength(1);
  await send(replica, "CONFIG SET maxmemory-policy allkeys-lru");
  await expect(claim()).rejects.toThrow("maxmemory-policy is allkeys-lru");
});
