// needs: browser, redis, nats
/** Tests what a Worker's dashboard shows of undeclared and unreadable queues, and what that costs. */
import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { queuePoll } from "../../../src/http/dashboard/page/queue_poll.ts";
import { openPage, startBrowser } from "../../support/browser.ts";
import { sharedTest } from "../../support/shared_test.ts";
import { eddy } from "../cli/warm_process.ts";
import { costOfHour, deploy, meter, SERVERS, strand } from "./polls.ts";

setDefaultTimeout(180_000);
const browser = await startBrowser();
afterAll(() => browser.close());

const namesOf = (start, count) => Array.from({ length: count }, (_, n) => `${start}${n}`);
const poll = (app) => queuePoll((path) => app.json(path), 60)("/v1/queues");
const causesIn = ({ queues }) =>
  queues.flatMap(({ queue, diagnosis }) => (diagnosis ? `${queue} ${diagnosis.cause}` : []));
const metricsOf = async (app) => (await app.fetch("/metrics")).text();
const run = async (app, command) =>
  eddy([command, "--url", (await app.url()).href], { env: { EDDY_TOKEN: "any" } });

/** Opens a page, and waits until it has these texts. */
async function shows(app, path, ...texts) {
  const { page } = await openPage(browser, `${await app.url()}dashboard/#/${path}`);
  const hasAll = (all) => all.every((text) => document.querySelector("main")?.textContent.includes(text));
  await page.waitForFunction(hasAll, { polling: 100 }, texts);
  return page;
}
const expectPage = async (...given) => (await shows(...given)).close();

describe.each(Object.keys(SERVERS))("%s", (name) => {
  const test = sharedTest(name, Object.keys(SERVERS));
  test.each(["a cron", "EDDY_DRAINS"])(
    "with %s, a stranded queue is named, and its jobs stay closed",
    async (runner) => {
      await using server = await SERVERS[name]();
      await strand(server.connect(), ["old"]);
      await using app = await deploy(
        server,
        3,
        runner === "a cron" ? {} : { objects: { EDDY_DRAINS: "EddyQueue" } },
      );
      await app.scheduled();
      expect(causesIn(await poll(app))).toEqual(["old no-handler"]);
      await expectPage(app, "", "no handler", "1 queue needs a look");
      if (runner !== "a cron") return;
      await expectPage(app, "queues/old", "gives no access");
      // Scripts and alerts of earlier releases expect only the Worker's own queues.
      expect(await metricsOf(app)).not.toContain('"old"');
      expect((await app.json("/v1/queues")).queues).toHaveLength(3);
      expect((await run(app, "schedules")).code).toBe(0);
      for (const route of [
        "GET ready?bodies=true",
        "GET jobs/a",
        "POST clear",
        "POST limits",
        "POST jobs/a/cancel",
      ]) {
        const [method, path] = route.split(" ");
        expect((await (await app.fetch(`/v1/queues/old/${path}`, { method })).json()).code).toBe(
          "unknown-queue",
        );
      }
    },
  );

  test("a healthy app raises nothing beside others, until it may not list them", async () => {
    await using server = await SERVERS[name]();
    await strand(server.connect({ prefix: "staging" }), ["old", "q0"]);
    await strand(server.connect(), ["busy"]);
    const [busy, failing, waiting] = ["busy", "failing", "waiting"].map((one) => queue(one));
    const [started, ended] = [Promise.withResolvers(), Promise.withResolvers()];
    const other = createJobs({
      queues: [
        busy.handle(() => started.resolve() ?? ended.promise),
        failing.handle(() => Promise.reject(new Error("no")), { maxAttempts: 1 }),
      ],
      broker: () => server.connect(),
      log() {},
    });
    await using _ = { [Symbol.asyncDispose]: () => ended.resolve() ?? other.close() };
    for (const one of [busy, failing, waiting]) await other.enqueue(one, {});
    await other.start();
    await started.promise;
    await using app = await deploy(server, 3);
    await app.scheduled();
    expect(await app.json("/v1/queues?undeclared=true")).toMatchObject({ queues: [{}, {}, {}], searched: 3 });
    await expectPage(app, "", "All 3 queues are fine");

    await server.refuseListing();
    expect(await poll(app)).toMatchObject({
      queues: [{}, {}, {}],
      searchError: expect.stringMatching(/NOPERM|STREAM.NAMES/),
    });
    expect(await metricsOf(app)).toContain("eddy_broker_up 1\n");
    await expectPage(app, "", "All 3 queues are fine", "does not declare");
  });

  test("an unreadable queue takes no page away, unlike a broker that is down", async () => {
    await using server = await SERVERS[name]();
    await using app = await deploy(server, 3, { every: "7d" });
    await app.scheduled();
    await server.damage("q1");
    const { queues } = await poll(app);
    expect(queues.map(({ sizes, error }) => sizes?.ready ?? error)).toEqual([
      0,
      expect.stringMatching(/type|permit/i),
      0,
    ]);
    expect(await metricsOf(app)).toMatch(/unreadable\{queue="q1"\} 1\n.*eddy_broker_up 1\n/s);
    expect(await (await app.fetch("/metrics?shard=2/3")).text()).toContain("eddy_broker_up 1\n");
    expect(await run(app, "stats")).toMatchObject({
      code: 1,
      out: expect.stringMatching(/q0 +0.*\nq1 +-.*\w\nq2 +0/),
    });
    await expectPage(app, "", "could not be read", "1 queue needs a look");
    await expectPage(app, "queues/q1", "Resume", "Pause", "could not be read");
    await expectPage(app, "schedules", "Run now", ...(name === "NATS" ? ["does not permit"] : []));

    await server[Symbol.asyncDispose]();
    const response = await app.fetch("/v1/queues");
    expect([response.status, (await response.json()).code]).toEqual([503, "broker-failed"]);
    expect(await metricsOf(app)).toContain("eddy_broker_up 0\n");
  });

  test.each([3, 30])("with %d queues, the searches add at most a tenth in an hour", async (count) => {
    await using server = await SERVERS[name]();
    await server.addKeys?.(100_000);
    await strand(server.connect(), ["old", "older", "oldest"]);
    await using app = await deploy(server, count);
    expect(causesIn(await app.json("/v1/queues?runs=false&minutes=60&undeclared=true"))).toHaveLength(3);
    await app.json("/v1/queues/q1/problems");
    const measure = meter(server, (path) => app.json(path));
    const unsearched = (path) => measure(path.replace("undeclared=true", "undeclared=false"));
    for (const use of ["used", "wall", "forgotten"])
      expect((await costOfHour(measure, count, use)) / (await costOfHour(unsearched, count, use))).toBeWithin(
        1.001,
        1.1,
      );
    expect((await app.records()).filter(({ refused }) => refused > 0)).toEqual([]);

    const warm = (path) => app.json(path, { headers: { warm: "1" } });
    await Promise.all([1, 2].map(() => warm("/v1/queues?undeclared=true")));
    const again = await meter(server, warm)("/v1/queues?runs=false&cursor=0&undeclared=true");
    expect(causesIn(again.reply)).toHaveLength(3);
    expect(again.cost).toBe((await unsearched("/v1/queues?runs=false&cursor=0")).cost);
  });
});

test("an app's only queue can be resumed while it is unreadable", async () => {
  await using server = await SERVERS.Redis();
  await using app = await deploy(server, 1);
  await app.json("/v1/queues/q0/pause", { method: "POST" });
  await server.damage("q0");
  await using page = await shows(app, "queues/q0", "The queue could not be read");
  await page.click(".actions .primary");
  await page.waitForFunction(() => document.body.textContent.includes("q0 runs again"));
  await server.repair("q0");
  expect((await poll(app)).queues).toMatchObject([{ sizes: { paused: false } }]);
});

test("a search goes on in further invocations, and says if Redis has too many keys", async () => {
  await using server = await SERVERS.Redis();
  await server.addKeys(250_000);
  await strand(server.connect(), namesOf("old", 30));
  await using app = await deploy(server, 30);
  expect(causesIn(await poll(app))).toEqual(
    namesOf("old", 30)
      .sort()
      .map((one) => `${one} no-handler`),
  );
  await server.addKeys(320_000);
  const { queues, searchError } = await poll(app);
  expect([queues.length, searchError]).toEqual([30, expect.stringContaining("too many keys")]);
});

test("between searches, the page keeps a stranded queue until the app declares it", async () => {
  const old = { queue: "old", declared: false, served: false };
  const replies = [{ queues: [old], searchError: "why" }, { queues: [] }, { queues: [{ queue: "old" }] }];
  const read = queuePoll(
    async () => replies.shift(),
    undefined,
    () => 0,
  );
  for (const one of [old, old, { queue: "old" }])
    expect(await read("")).toEqual({ queues: [one], searchError: "why" });
});
