/** Redis reports the changes of watched jobs, and of no others. */
import { expect, test } from "bun:test";
import { RedisTcpBroker } from "../../adapters/redis/tcp/mod.ts";
import { ACK, idsOf, put, settle, take } from "../../conformance/steps.ts";
import { testNotifiedWaits } from "../support/notified.ts";
import { LONG, redisForFile } from "../support/redis_fixture.ts";
import { until } from "../support/until.ts";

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

test("a watch that has expired costs nothing", async () => {
  const queue = await redis.fresh();
  const run = async () => {
    await put(queue, "a");
    const held = await take(queue);
    return commandsOf(() => settle(queue, held, ACK));
  };
  const before = await run();
  const watch = await queue.watchJob!("a", { endsOnly: false, forMs: 1, onChange: () => {} });
  await Bun.sleep(5);
  expect(await run()).toEqual(before);
  await watch.close();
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
    import { bunPlatform } from "./runtimes/bun/platform.ts";
    import { Producer, queue } from "./src/mod.ts";
    const broker = new RedisTcpBroker({ url: process.env.URL, onWarning() {} });
    const producer = new Producer({ broker, platform: bunPlatform() });
    const { id } = await producer.enqueue(queue("script"), null);
    console.log(await producer.result(queue("script"), id, { timeoutMs: 300 }).catch((error) => error.code));`;
  const child = Bun.spawn([process.execPath, "--eval", script], { env: { URL: redis.server.url } });
  expect([await new Response(child.stdout).text(), await child.exited]).toEqual(["result-timeout\n", 0]);
});
