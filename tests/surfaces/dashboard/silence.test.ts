// needs: browser, redis, nats
/** What the dashboard shows once the only worker is gone, and how it lists many schedules. */
import { afterAll, afterEach, describe, expect, setDefaultTimeout, spyOn, test } from "bun:test";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { createJobs, every, queue, schedules } from "../../../runtimes/app/mod.ts";
import { TRIM_RECORD } from "../../../src/job/dead_letters.ts";
import { accessibilityFaults, openPage, startBrowser } from "../../support/browser.ts";
import { eventually } from "../../support/eventually.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { LONG } from "../../support/nats_fixture.ts";
import { startNats } from "../../support/nats_server.ts";
import { sized } from "../../support/sized.ts";
import { click, sees, textsOf } from "./reading.ts";

setDefaultTimeout(240_000);

const [redis, nats, browser] = await Promise.all([startRedisOverHttp(), startNats(), startBrowser()]);
afterAll(() => Promise.all([redis.stop(), nats.stop(), browser.close()]));
let stack = new AsyncDisposableStack();
afterEach(async () => {
  await stack.disposeAsync();
  stack = new AsyncDisposableStack();
});

let prefixes = 0;
const BROKERS = {
  Redis: (prefix) => redis.connect({ prefix }),
  NATS: (prefix) => new NatsBroker({ url: nats.url, prefix }),
};
const checks = queue("checks").handle(() => {});
const mails = queue("mails").handle(() => {});

/** Returns a web app without a worker. */
function deploy(broker, options = {}) {
  const app = { queues: [checks, mails], schedules: schedules(), broker, log() {}, ...options };
  const jobs = createJobs(app);
  stack.defer(() => jobs.close());
  const dashboard = jobs.dashboard({ authorize: () => true });
  const asked: string[] = [];
  const fetch = (request: Request) => {
    if (request.url.includes("/schedules")) asked.push(request.url);
    return dashboard(request);
  };
  const server = stack.adopt(Bun.serve({ port: 0, hostname: "127.0.0.1", fetch }), (one) => one.stop(true));
  return {
    jobs,
    asked,
    json: async (path: string) => (await globalThis.fetch(`${server.url}v1/${path}`)).json(),
    async open(hash = "", width = 1280) {
      const { page } = await openPage(browser, `${server.url}${hash}`, { width });
      stack.defer(() => page.close());
      return page;
    },
    /** Runs a job in a worker, which then stops. */
    async work() {
      await jobs.enqueue(checks, 1);
      const worker = await createJobs(app).start();
      await eventually(
        () => worker.stats()[0]?.acked,
        (acked) => acked > 0,
      );
      await worker.stop();
    },
  };
}

/** Returns an app whose clock is behind by `clock.agoMs`, so that minutes need no waiting. */
function deployInPast(agoMs: number) {
  const clock = { agoMs };
  const realNow = Date.now;
  const now = () => realNow() - clock.agoMs;
  stack.adopt(spyOn(Date, "now").mockImplementation(now), (spy) => spy.mockRestore());
  const broker = new MemoryBroker({ now, wallNow: now });
  return { ...deploy(() => broker), broker, clock };
}

test("silence outranks older trouble, and a page that cannot be updated says so", async () => {
  const app = deployInPast(120_000);
  await app.jobs.schedules.set(every("a", "1s", checks, 1));
  await app.work();
  await app.jobs.pauseQueue(mails);
  const page = await app.open();
  await sees(page, "1 queue needs a look", "h1");
  app.clock.agoMs -= 65_000;
  await sees(page, "No jobs are starting", "h1");
  await app.broker.close();
  await sees(page, "The queues cannot be read", "h1");
  await sees(page, "This page is out of date");
  expect(await page.$(".silence")).toBeNull();
});

test("a minute after the last job, rates are zero and the page says what waits", async () => {
  // The job's minute is still the last whole one 65 s later.
  const app = deployInPast(120_000 + (Date.now() % 60_000) - 10_000);
  for (const name of ["a", "b"]) await app.jobs.schedules.set(every(name, "1s", checks, 1));
  await app.work();
  const page = await app.open("", 390);
  await sees(page, "The last job ran", ".silence");
  expect((await textsOf(page, ".totals dd"))[0]).not.toBe("0");
  app.clock.agoMs -= 65_000;
  await sees(page, "2 schedules are overdue, by up to", ".silence");
  await sees(page, "No jobs are starting", "h1");
  await sees(page, "check that a worker is running");
  expect((await textsOf(page, ".totals dd"))[0]).toBe("0");
  expect((await textsOf(page, "body")).join()).not.toMatch(/Live|fine|drain/);
  expect(await page.$(".diagnosis")).toBeNull();
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(390);
  expect(await accessibilityFaults(page)).toEqual([]);
  await page.click(".silence a");
  await sees(page, "overdue", ".schedules .chip");
  expect(await textsOf(page, ".schedules li strong")).toEqual(["a", "b"]);

  await app.jobs.start();
  await click(page, "Queues");
  await sees(page, "All 2 queues are fine");
  // The first job ends the silence, while a schedule may still be due.
  await page.waitForSelector(".silence a", { hidden: true });
});

test("an idle app is fine, and neither upkeep nor a paused queue has overdue schedules", async () => {
  const app = deployInPast(120_000);
  await app.jobs.schedules.set(every("paused", "1s", mails, 1));
  await app.jobs.pauseQueue(mails);
  await app.work();
  const stored = app.broker.queue("checks", LONG);
  await stored.open();
  await stored.writeRecords(
    [{ name: TRIM_RECORD, ifVersion: undefined, version: "a", value: "", dueInMs: 0 }],
    [],
  );
  app.clock.agoMs = 0;
  const page = await app.open();
  await sees(page, "The last job ran 2 min ago");
  await eventually(
    () => app.asked.length,
    (length) => length > 0,
  );
  await page.waitForNetworkIdle({ idleTime: 100 });
  expect(app.asked.filter((url) => !url.includes("/checks/"))).toEqual([]);
  expect(await textsOf(page, ".concerns")).toEqual([expect.not.stringMatching(/overdue|waiting/)]);
  await app.jobs.schedules.remove(mails, "paused");
  await app.jobs.resumeQueue(mails);
  await sees(page, "All 2 queues are fine");
});

describe.each(Object.keys(BROKERS))("%s", (kind) => {
  function deployOn(options = {}) {
    const prefix = `silence${++prefixes}`;
    return deploy(() => BROKERS[kind](prefix), options);
  }

  test("the last job and a due schedule are known without a worker", async () => {
    const app = deployOn();
    await app.work();
    const page = await app.open();
    await sees(page, `The last job ${kind === "NATS" ? "started" : "ran"}`, ".silence");
    expect(app.asked).toEqual([]);
    await app.jobs.schedules.set(every("later", "7d", checks, 1));
    await app.jobs.schedules.set(every("soon", "1s", checks, 1));
    await eventually(
      () => app.json("queues"),
      ({ queues }) => queues[0].recordOverdueMs > 0,
    );
    expect((await app.json("queues/checks/schedules?due=true")).schedules).toMatchObject([{ name: "soon" }]);
  });

  test("schedules come in pages, and a filter finds any of them", async () => {
    const names = Array.from({ length: sized(60, 5_000) }, (_, n) => `Shop ${n}`).sort();
    const app = deployOn({ schedules: names.map((name) => every(name, "7d", checks, 1)) });
    await app.work();
    await app.jobs.schedules.set(every("Zoë", "7d", checks, 1));
    const listed: string[] = [];
    for (let cursor = ""; cursor !== undefined;) {
      const page = await app.json(`queues/checks/schedules?limit=30${cursor}`);
      listed.push(...page.schedules.map(({ name }) => name));
      cursor = page.cursor && `&cursor=${encodeURIComponent(page.cursor)}`;
    }
    expect(listed.toSorted()).toEqual([...names, "Zoë"]);
    expect((await app.json("queues/checks/schedules")).schedules).toHaveLength(listed.length);
    for (const query of ["limit=0", "cursor=%00"])
      expect((await app.json(`queues/checks/schedules?${query}`)).code).toBe("invalid-option");

    const page = await app.open("#/schedules", 390);
    const shows = (wanted: string[]) =>
      eventually(
        () => textsOf(page, ".schedules li strong"),
        (shown) => Bun.deepEquals(shown, wanted),
      );
    await shows(listed.slice(0, 25));
    await click(page, "Next");
    await shows(listed.slice(25, 50));
    expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(390);
    await click(page, "Previous");
    await shows(listed.slice(0, 25));
    await click(page, "Next");
    await page.type(".schedules input[type=search]", "ZOË");
    await shows(["Zoë"]);
    await page.type(".schedules input[type=search]", "?");
    await page.waitForSelector(".schedules .empty", { visible: true });
    await sees(page, "No schedule has this text in its name");
  });
});
