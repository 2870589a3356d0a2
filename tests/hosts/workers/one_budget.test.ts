// needs: redis, nats
/** Tests that a cron's drain shares the free plan's requests with the rest of its invocation. */
import { describe, expect, test } from "bun:test";
import { join } from "node:path";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { sharedTest } from "../../support/shared_test.ts";
import { until } from "../../support/until.ts";
import { Workerd } from "../../support/workerd.ts";

async function start(broker, options = {}) {
  const stack = new AsyncDisposableStack();
  const server = stack.adopt(await (broker === "NATS" ? startNats() : startRedisOverHttp()), (one) =>
    one.stop(),
  );
  const { url, token = "" } = server.gateway ?? server;
  const mails = [];
  const fetch = ({ url }) => new Response(String(url.includes("/mail/") && mails.push(url)));
  const RECEIVER = stack.use(Bun.serve({ hostname: "127.0.0.1", port: 0, fetch })).url.origin;
  let output = "";
  const workerd = await Workerd.start({
    entry: join(import.meta.dir, "one_budget_worker.ts"),
    bindings: { EDDY_BROKER: url, EDDY_BROKER_TOKEN: token, RECEIVER, OPTIONS: JSON.stringify(options) },
    flags: ["nodejs_compat"],
    rules: { requests: 50, connections: 6, frozenClock: true, steadyClock: true },
    output: (text) => (output += text),
  });
  stack.defer(() => workerd.stop());
  /** Checks that the cron has kept to its requests and finished its jobs. Returns the mails that it sent. */
  const cron = async (work) => {
    const before = mails.length;
    expect(await workerd.scheduled(work)).toBe("ok");
    expect((await workerd.records()).filter(({ refused }) => refused > 0)).toEqual([]);
    expect(await workerd.json("/")).toMatchObject({ running: 0, delayed: 0, failed: 0 });
    expect(new Set(mails).size).toBe(mails.length);
    return mails.length - before;
  };
  return Object.assign(stack, { workerd, cron, output: () => output });
}

describe.each(["Redis over HTTP", "NATS"])("a free cron on %s", (broker) => {
  const test = sharedTest(broker, ["Redis over HTTP", "NATS"]);
  test("drains with the requests that its own work leaves", async () => {
    await using app = await start(broker);
    expect(await app.cron("enqueue=25 drain")).toBeGreaterThan(0);
    expect(await app.cron("backlog fetch=25 drain")).toBeWithin(5, 25);
    expect(await app.cron("beside")).toBeWithin(15, 40);
    // The next invocation has all requests again, but only once.
    expect(await app.cron("backlog drain=3")).toBeWithin(26, 50);
    expect(await app.cron("fetch=50 drain")).toBe(0);
    await until("the warning", () => app.output().includes("its invocation had made 50 other requests"));

    // An account with more requests than `plan` says.
    await app.workerd.setRules({ requests: null });
    expect(await app.cron("fetch=60 drain")).toBeGreaterThan(25);
  }, 120_000);

  test("holds back at most half of its own requests after an extreme job", async () => {
    await using app = await start(broker);
    expect(await app.cron("large drain")).toBe(1);
    expect(await app.cron("backlog fetch=22 drain")).toBeGreaterThan(2);
  }, 120_000);

  test("gets no second budget from a handler's drainInBackground", async () => {
    await using app = await start(broker);
    expect(await app.cron("chain drain")).toBeGreaterThan(3);
    expect(await app.workerd.json("/")).toMatchObject({ ready: 1 });
  }, 120_000);

  test.each([
    [50, {}],
    [20, { budget: { maxJobs: 20 } }],
  ])(
    "takes %d jobs with the options %j",
    async (taken, options) => {
      await using app = await start(broker, options);
      await app.cron("quiet drain");
      expect(await app.workerd.json("/")).toMatchObject({ ready: 100 - taken });
    },
    120_000,
  );
});

test("Eddy's own requests count without the wrapper of fetch too", async () => {
  await using app = await start("Redis over HTTP", { patchFetch: false });
  expect(await app.cron("enqueue=15 backlog drain")).toBeGreaterThan(0);
}, 120_000);
