// needs: browser, redis, nats
/** Keeps jobs from running in each way. The first page, the queue's page and the doctor name the same cure. */
import { afterAll, afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { job } from "../../../adapters/conformance/steps.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { CHECK_NAMES } from "../../../src/producer/doctor/doctor.ts";
import { startGateway } from "../../../tools/gateway/gateway.ts";
import { accessibilityFaults, openPage, startBrowser } from "../../support/browser.ts";
import { eventually } from "../../support/eventually.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { LONG } from "../../support/nats_fixture.ts";
import { startNats } from "../../support/nats_server.ts";
import { click, sees, textsOf } from "./reading.ts";

setDefaultTimeout(240_000);

const TOKEN = "test-token";
process.env.EDDY_BROKER_TOKEN = TOKEN;
const login = (token: string) => `authorization { token: "${token}" }`;
const [redis, nats, browser] = await Promise.all([
  startRedisOverHttp(),
  startNats({ config: login(TOKEN) }),
  startBrowser(),
]);
let { gateway } = redis;
afterAll(() => Promise.all([gateway.stop(), redis.server.stop(), nats.stop(), browser.close()]));
let stack = new AsyncDisposableStack();
afterEach(async () => {
  await stack.disposeAsync();
  stack = new AsyncDisposableStack();
});

const BROKERS = {
  redis: {
    url: gateway.url,
    connect: () => redis.connect(),
    async acceptOnly(token: string) {
      await gateway.stop();
      gateway = startGateway({ redis: redis.server.url, token, port: gateway.port });
    },
  },
  nats: {
    url: nats.url,
    connect: () => new NatsBroker({ url: nats.url, token: TOKEN }),
    acceptOnly: (token: string) => nats.reconfigure(login(token)),
  },
};

let names = 0;

describe.each(Object.keys(BROKERS))("%s", (kind) => {
  const { url, connect, acceptOnly } = BROKERS[kind];

  function scene() {
    const name = `mails${++names}`;
    const ran: string[] = [];
    let hangs = false;
    const handler = async ({ id, signal }) => {
      if (hangs && id === "0") await new Promise((end) => signal.addEventListener("abort", end));
      signal.throwIfAborted();
      ran.push(id);
    };

    function deploy(options = {}, more = {}) {
      const queues = [queue(`${name}-idle`).handle(() => {}), queue(name).handle(handler, options)];
      const jobs = createJobs({ queues, broker: url, log() {}, grace: 0, ...more });
      stack.defer(() => jobs.close());
      const fetch = jobs.dashboard({ authorize: () => true });
      const server = stack.adopt(Bun.serve({ port: 0, hostname: "127.0.0.1", fetch }), (one) =>
        one.stop(true),
      );
      const post = { method: "POST", body: JSON.stringify({ cursor: CHECK_NAMES.length }) };
      const doctor = async () => {
        const { findings } = await (await globalThis.fetch(`${server.url}v1/doctor`, post)).json();
        return findings.filter(
          ({ check, message }) =>
            check === "drains" || !/Queue mails/.test(message) || message.includes(`Queue ${name}:`),
        );
      };
      const problem = async () => (await doctor()).find(({ status }) => status !== "ok");
      const open = async () => {
        const { page } = await openPage(browser, server.url.origin);
        stack.defer(() => page.close());
        return page;
      };
      return {
        jobs,
        doctor,
        open,
        health: async () => (await globalThis.fetch(`${server.url}health`)).status,
        /** Expects one diagnosis in all three places. */
        async says(status: string, why: string, fix: string) {
          const finding = await eventually(problem, (one) => one?.message.includes(why));
          expect([finding.status, finding.fix]).toEqual([status, expect.stringContaining(fix)]);
          const page = await open();
          await sees(page, why, ".concerns .diagnosis");
          await sees(page, finding.fix, ".concerns .diagnosis");
          expect(await accessibilityFaults(page)).toEqual([]);
          await page.click(`.diagnosis a[href$="/${name}"]`);
          await sees(page, name, "h1");
          expect(await textsOf(page, ".diagnosis")).toEqual([expect.stringContaining(finding.fix)]);
          await page.goto("about:blank");
        },
        /** Expects that each job has run once, and that nothing is wrong any more. */
        async isCured(count: number) {
          await eventually(
            () => jobs.counts(queue(name)),
            ({ ready, running, delayed }) => ready + running + delayed === 0,
          );
          expect([ran.length, new Set(ran).size]).toEqual([count, count]);
          expect(await problem()).toBeUndefined();
        },
      };
    }

    /** Adds jobs that were enqueued ten minutes ago. */
    async function backlog(count: number, more = {}, enqueuedAt = Date.now() - 600_000) {
      const broker = connect();
      const opened = broker.queue(name, LONG);
      await opened.open();
      const jobs = Array.from({ length: count }, (_, n) => ({
        ...job(`${n}`, { body: "1", ...more }),
        attempts: 0,
        enqueuedAt,
      }));
      await opened.moveIn({ id: crypto.randomUUID(), jobs });
      await broker.close();
    }
    return { name, deploy, backlog, hang: (is: boolean) => (hangs = is) };
  }

  test("an idle app is fine, and shows its last drain", async () => {
    const app = scene().deploy();
    await app.jobs.scheduled();
    const ended = /^The last drain ended .+, after 0 jobs\. The queues were empty/;
    expect(await app.doctor()).toMatchObject([
      { status: "ok", message: expect.stringMatching(ended) },
      { status: "ok" },
    ]);
    const page = await app.open();
    await sees(page, "The queues were empty", ".last-drain");
    await click(page, "Drains");
    await sees(page, "A drain runs jobs");
    expect(await textsOf(page, ".last-drain")).toEqual([expect.stringMatching(ended)]);
    expect(await app.health()).toBe(200);
  });

  test("no cron", async () => {
    const { deploy, backlog } = scene();
    await backlog(3);
    const app = deploy();
    await app.says("warning", "No drain has been recorded", "check that the cron runs");
    await app.jobs.scheduled();
    await app.isCured(3);
  });

  test("a cron that throws, because the broker refuses an option", async () => {
    const { deploy, backlog } = scene();
    await backlog(3, {}, Date.now());
    const [refused, named] =
      kind === "nats"
        ? [{ limits: { perKey: { rate: { jobs: 1, per: "1s" } } } }, "limits.perKey.rate"]
        : [{ prefetch: 100_000 }, "prefetch"];
    const app = deploy(refused);
    await expect(app.jobs.scheduled()).rejects.toThrow(named);
    await app.says("failed", named, "deploy again");
    expect(await app.health()).toBe(503);
    const fixed = deploy();
    await fixed.jobs.scheduled();
    await fixed.isCured(3);
    expect(await fixed.health()).toBe(200);
  });

  test("a cron that throws, because its budget has no room for a job", async () => {
    const { deploy, backlog } = scene();
    await backlog(3, {}, Date.now());
    const app = deploy();
    await expect(app.jobs.drain({ budget: { maxRequests: 30, requestsPerJob: 40 } })).rejects.toThrow();
    await app.says("failed", "maxRequests", "Remove that cause");
    await app.jobs.drain({ budget: { maxRequests: 300, requestsPerJob: 40 } });
    await app.isCured(3);
  });

  test("too small a budget is not blamed on the queue's limits", async () => {
    const { deploy, backlog } = scene();
    await backlog(30, { key: "acme" });
    const options = { concurrency: 4, limits: { running: 10, perKey: { running: 2 } } };
    const app = deploy(options, { budget: { maxJobs: 5 } });
    await app.jobs.scheduled();
    await app.says("warning", "It ran as many jobs as it may", "budget.maxJobs");
    await deploy(options).jobs.scheduled();
    await app.isCured(30);
  });

  test("a long job that no other waits for is fine", async () => {
    const { deploy, backlog, hang, name } = scene();
    hang(true);
    await backlog(1);
    const app = deploy();
    await app.jobs.start();
    await eventually(
      () => app.jobs.counts(queue(name)),
      ({ running }) => running === 1,
    );
    expect((await app.doctor()).find(({ check }) => check === "backlog")).toMatchObject({
      status: "ok",
      message: `Queue ${name}: 0 ready, 1 running`,
    });
    await app.jobs.close();
    hang(false);
    await app.jobs.drain();
    await app.isCured(1);
  });

  test("a hung handler", async () => {
    const hung = scene();
    hung.hang(true);
    await hung.backlog(4);
    const first = hung.deploy({ lease: "3s" });
    await first.jobs.start();
    await first.says("warning", "A handler is running", "set the handler's timeout");
    expect(await first.health()).toBe(200);
    await first.jobs.close();
    const fixed = hung.deploy({ timeout: "1s", maxAttempts: 1 });
    await fixed.jobs.start();
    await fixed.isCured(3);
  });

  test.each([
    [{ rate: { jobs: 1, per: "1h" } }, {}, "rate keeps them back", "limits.rate"],
    [{ running: 1 }, {}, "limit of 1 running job is reached", "limits.running"],
    [{ perKey: { running: 1 } }, { key: "acme" }, "other jobs of their keys", "limits.perKey"],
  ])("a real limit: %j", async (limits, more, why, fix) => {
    const { deploy, backlog, hang } = scene();
    await backlog(1, { id: "first", ...more });
    const app = deploy({ concurrency: 4, limits });
    await app.jobs.scheduled();
    hang(true);
    await backlog(3, more);
    await app.jobs.start();
    await app.says("warning", why, fix);
    await app.jobs.close();
    hang(false);
    const raised = deploy({ concurrency: 4 });
    await raised.jobs.start();
    await raised.isCured(4);
  });

  test("an expired login, and the worker that it has stopped", async () => {
    const { deploy, backlog } = scene();
    const app = deploy();
    const worker = await app.jobs.start();
    expect(await app.health()).toBe(200);
    await acceptOnly("renewed");
    await expect(worker.done).rejects.toThrow();
    expect((await app.doctor())[0]).toMatchObject({
      status: "failed",
      message: expect.stringContaining("EDDY_BROKER_TOKEN"),
    });
    await sees(await app.open(), "EDDY_BROKER_TOKEN", "[role=alert]");

    await acceptOnly(TOKEN);
    await backlog(3, {}, Date.now());
    await app.says("failed", "The worker has stopped", "restart the process");
    expect(await app.health()).toBe(503);
    await app.jobs.start();
    await app.isCured(3);
    expect(await app.health()).toBe(200);
  });
});
