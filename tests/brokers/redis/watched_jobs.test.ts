/** Redis reports the changes of watched jobs, and of no others. */
import { expect, test } from "bun:test";
import { ACK, idsOf, put, settle, take } from "../../../adapters/conformance/steps.ts";
import { RedisTcpBroker } from "../../../adapters/redis/tcp/mod.ts";
import type { Watch } from "../../../src/broker.ts";
import { BrokerError } from "../../../src/errors.ts";
import { testNotifiedWaits } from "../../support/notified.ts";
import { LONG, redisForFile } from "../../support/redis_fixture.ts";
import { until } from "../../support/until.ts";

const redis = redisForFile();
const KEEP = { kind: "ack", keep: { forMs: 60_000, most: 1_000 } } as const;
const tcp = () => new RedisTcpBroker({ url: redis.server.url, onWarning: () => {} });

testNotifiedWaits("over HTTP", () => redis.connect({ prefix: "http", onWarning: () => {} }));
testNotifiedWaits("over TCP", tcp);

async function commandsOf(work: () => Promise<unknown>) {
  await redis.server.command("CONFIG", "RESETSTAT");
  await work();
  const stats = String(await redis.server.command("INFO", "commandstats"));
  return Object.fromEntries(
    [...stats.matchAll(/cmdstat_(\w+):calls=(\d+)/g)].map(([, name, n]) => [name, Number(n)]),
  );
}

test("only the watched job of a batch is reported, and its end deletes the watch", async () => {
  const queue = await redis.fresh();
  const run = async (prefix: string) => {
    await put(queue, ...idsOf(prefix, 20));
    const held = await take(queue);
    return commandsOf(() => settle(queue, held, KEEP));
  };
  await run("b");
  const before = await run("c");
  const watch = await queue.watchJob!("a7", { endsOnly: true, forMs: 60_000, onChange: () => {} });
  expect(await run("a")).toEqual({ ...before, publish: 1, hdel: 1 });
  expect(await run("a")).toEqual(before);
  await watch.close();
});

test("a watch that has expired only makes a script read the clock", async () => {
  const queue = await redis.fresh();
  const run = async () => {
    await put(queue, "a");
    const held = await take(queue);
    return commandsOf(() => settle(queue, held, ACK));
  };
  const before = await run();
  const watch = await queue.watchJob!("a", { endsOnly: false, forMs: 1, onChange: () => {} });
  await Bun.sleep(5);
  expect(await run()).toEqual({ ...before, time: 1 });
  await watch.close();
});

for (const [transport, connect] of [
  ["HTTP", () => redis.connect()],
  ["TCP", tcp],
] as const) {
  test(`over ${transport}, a text costs one command, and its watch one subscription`, async () => {
    const broker = connect();
    const queue = broker.queue(redis.name(), LONG);
    await queue.open();
    const requestsOf = async (work: () => Promise<unknown>) => {
      const before = broker.requests;
      await work();
      return broker.requests - before;
    };
    const texts: string[] = [];
    const listener = { endsOnly: false, forMs: 60_000, onChange: () => {} };
    // Redis learns the script.
    await queue.watchJob!("b", listener);
    const watches: Watch[] = [];
    const watch = async () =>
      watches.push(await queue.watchJob!("a", { ...listener, onPublish: (text) => texts.push(text) }));
    expect([await requestsOf(watch), await requestsOf(watch)]).toEqual([2, 1]);
    // The gateway pings its subscriptions, and the test resets the counts.
    const {
      ping: _,
      config: __,
      ...commands
    } = await commandsOf(async () => {
      expect(await requestsOf(() => queue.publish!("a", "text"))).toBe(1);
    });
    expect(commands).toEqual({ publish: 1 });
    await until("both watches have the text", () => texts.length === 2);
    for (const one of watches) await one.close();
    await until("nobody listens", async () => !(await queue.publish!("a", "text")));
    await watch();
    expect(await queue.publish!("a", "text")).toBe(true);
    await broker.close();
  });
}

test("a watch of saves does not look for a dead letter", async () => {
  const queue = await redis.fresh();
  const watches: Watch[] = [];
  const watch = async () =>
    watches.push(await queue.watchJob!("a", { endsOnly: false, forMs: 60_000, onChange: () => {} }));
  await watch();
  expect(await commandsOf(watch)).not.toHaveProperty("zrangebylex");
  for (const one of watches) await one.close();
});

test("a user who may not publish texts gets an error, and can go on", async () => {
  const name = redis.name();
  await redis.server.command("ACL", "SETUSER", "few", "on", ">pw", "~*", "+@all", `&eddy:{${name}}:wake`);
  const broker = new RedisTcpBroker({
    url: redis.server.url.replace("//", "//few:pw@"),
    onWarning: () => {},
  });
  const queue = broker.queue(name, LONG);
  await queue.open();
  await expect(queue.publish!("a", "text")).rejects.toBeInstanceOf(BrokerError);
  await put(queue, "a");
  expect(await take(queue)).toHaveLength(1);
  await broker.close();
});

test("the caller polls again when its subscription breaks", async () => {
  const broker = tcp();
  const queue = broker.queue(redis.name(), LONG);
  await queue.open();
  let changes = 0;
  const listener = { endsOnly: true, forMs: 60_000, onChange: () => void changes++ };
  const watch = await queue.watchJob!("a", listener);
  expect(watch.isPolling!()).toBe(false);
  await redis.server.command("CLIENT", "KILL", "TYPE", "pubsub");
  await until("the caller is told", () => changes > 0);
  expect([watch.isPolling!(), (await queue.watchJob!("b", listener)).isPolling!()]).toEqual([true, false]);
  await broker.close();
});

test("a script that has its result ends without closing its broker", async () => {
  const script = `
    import { RedisTcpBroker } from "./adapters/redis/tcp/mod.ts";
    import { bunPlatform } from "./runtimes/platform/bun.ts";
    import { queue } from "./src/mod.ts";
    import { Producer } from "./tests/support/parts.ts";
    const broker = new RedisTcpBroker({ url: process.env.URL, onWarning() {} });
    const producer = new Producer({ broker, platform: bunPlatform() });
    const { id } = await producer.enqueue(queue("script"), null);
    console.log(await producer.result(queue("script"), id, { timeout: 300 }).catch((error) => error.code));`;
  const child = Bun.spawn([process.execPath, "--eval", script], { env: { URL: redis.server.url } });
  expect([await new Response(child.stdout).text(), await child.exited]).toEqual(["result-timeout\n", 0]);
});
