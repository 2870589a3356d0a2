// needs: browser, redis, nats
/** How the pages show the last drain, a diagnosis and its end. `tests/hosts/diagnosis` has all causes. */
import { afterAll, afterEach, describe, expect, setDefaultTimeout, test } from "bun:test";
import { createJobs, every, queue } from "../../../runtimes/app/mod.ts";
import { CHECK_NAMES } from "../../../src/doctor/doctor.ts";
import { startGateway } from "../../../tools/gateway/gateway.ts";
import { accessibilityFaults, openPage, startBrowser } from "../../support/browser.ts";
import { eventually } from "../../support/eventually.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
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
    async acceptOnly(token: string) {
      await gateway.stop();
      gateway = startGateway({ redis: redis.server.url, token, port: gateway.port });
    },
  },
  nats: {
    url: nats.url,
    acceptOnly: (token: string) => nats.reconfigure(login(token)),
  },
};

let names = 0;

describe.each(Object.keys(BROKERS))("%s", (kind) => {
  const { url, acceptOnly } = BROKERS[kind];

  function scene() {
    const name = `mails${++names}`;
    const ran: string[] = [];
    const handler = ({ id }) => void ran.push(id);

    function deploy(options = {}) {
      const queues = [queue(`${name}-idle`).handle(() => {}), queue(name).handle(handler)];
      const jobs = createJobs({ queues, broker: url, log() {}, grace: 0, ...options });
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

    return { deploy, mails: queue(name) };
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

  test("a queue's pause shows its end, also beside its schedules", async () => {
    const { deploy, mails } = scene();
    const app = deploy({ schedules: [every("digest", "24h", mails, 1)] });
    await app.jobs.scheduled();
    await app.jobs.pauseQueue(mails, { for: "3d" });
    const page = await app.open();
    await sees(page, "paused, for 3 days", ".chip");
    await click(page, "Schedules");
    await sees(page, "queue paused, for 3 days", ".schedules li");
  });

  test("an expired login, and the worker that it has stopped", async () => {
    const { deploy, mails } = scene();
    const app = deploy();
    const worker = await app.jobs.start();
    expect(await app.health()).toBe(200);
    await acceptOnly("renewed");
    await expect(worker.done).rejects.toThrow();
    expect((await app.doctor()).at(-1)).toMatchObject({
      status: "failed",
      message: expect.stringContaining("EDDY_BROKER_TOKEN"),
    });
    await sees(await app.open(), "EDDY_BROKER_TOKEN", "[role=alert]");

    await acceptOnly(TOKEN);
    await app.jobs.enqueueMany(mails, Array(3).fill({ body: 1 }));
    await app.says("failed", "The worker has stopped", "restart the process");
    expect(await app.health()).toBe(503);
    await app.jobs.start();
    await app.isCured(3);
    expect(await app.health()).toBe(200);
  });
});
