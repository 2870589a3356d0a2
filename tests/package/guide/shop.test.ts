// needs: redis, nats
/** The guide's app does what the guide says, on both hosts and both brokers. */
import { describe, expect, setDefaultTimeout } from "bun:test";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { sharedTest } from "../../support/shared_test.ts";
import { until } from "../../support/until.ts";
import { commandWith } from "./files.ts";
import { HOSTS, startShop } from "./shop.ts";

setDefaultTimeout(600_000);

const BROKERS = {
  Redis: async (stack) =>
    stack.adopt(await startRedisOverHttp({}, { token: "dev" }), (redis) => redis.stop()).gateway.url,
  NATS: async (stack) => {
    const nats = stack.adopt(await startNats({ config: 'authorization { token: "dev" }' }), (one) =>
      one.stop(),
    );
    return nats.url;
  },
};

describe.each(HOSTS)("%s", (host) => {
  const test = sharedTest(host, HOSTS.toReversed());
  test.each(Object.entries(BROKERS))("runs the shop on %s", async (_, startBroker) => {
    await using stack = new AsyncDisposableStack();
    const slow = { ...Promise.withResolvers(), held: 0 };
    let mailAttempts = 0;
    await using shop = await startShop(host, await startBroker(stack), async (path) => {
      if (path === "/mail" && ++mailAttempts === 1) return new Response("Away", { status: 503 });
      if (path !== "/webhook/slow") return;
      slow.held += 1;
      await slow.promise;
    });
    const curl = async (words, from = "", to = "") =>
      JSON.parse(await shop.run(commandWith(words).replace(from, to)));
    const expected = {};
    const called = async (path, times = 1) => {
      expected[path] = times;
      await until(`${path} has ${times} calls`, () => shop.calls(path).length >= times);
    };

    await curl("8787/mails");
    await called("/mail");
    expect(mailAttempts).toBe(2);

    for (const duplicate of [false, true]) expect(await curl("/payments")).toMatchObject({ duplicate });
    await called("/book");

    for (const _ of ["first", "moved"]) expect(await curl("/trials")).toMatchObject({ duplicate: false });
    expect(await curl("DELETE localhost:8787/trials")).toEqual({ was: "delayed" });
    expect(await curl("DELETE localhost:8787/trials")).toEqual({});
    expect(await curl("/trials")).toMatchObject({ duplicate: false });

    const { id } = await curl("/summaries");
    await called("/summarize");
    await until("the summary is done", async () => (await curl("/status", "ID", id)).status === "done");
    expect(await curl("/status", "ID", id)).toEqual({ status: "done", result: "ok" });

    for (let count = 0; count < 5; count++) await curl("/events", "acme", "slow");
    await until("two calls are held", () => slow.held >= 2);
    await curl("/events");
    await called("/webhook/acme");
    expect(slow.held).toBe(2);
    slow.resolve();
    await called("/webhook/slow", 5);

    await curl("/orders/1001 -d");
    await curl("/delivered");
    const order = () => curl("DELETE localhost:8787/orders", "DELETE", "GET");
    await until("the order sleeps", async () => (await order()).status === "sleeping");
    await shop.run(commandWith("eddy check"));
    await curl("DELETE localhost:8787/orders");
    for (const path of ["/charge", "/ship", "/refund"]) await called(path);

    await shop.run("eddy enqueue mails '{}' --any-queue");
    await shop.run(commandWith("trigger monthly"));
    await shop.cron();
    await called("/pager");
    for (let count = 100; count <= 1_200; count += 100) await called("/statement", count);
    expect(new Set(shop.calls("/statement")).size).toBe(1_200);

    const stats = await shop.run("eddy stats --url http://localhost:8787/jobs");
    expect(stats).toContain("statements");
    for (const [path, times] of Object.entries(expected)) expect(shop.calls(path), path).toHaveLength(times);
  });
});
