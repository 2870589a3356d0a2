// needs: browser, redis
/** Trouble looks like trouble, a job's page tells what has happened, and a phone shows the jobs. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { accessibilityFaults, openPage, startBrowser } from "../../support/browser.ts";
import { eventually } from "../../support/eventually.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { click, sees, textsOf } from "./reading.ts";

setDefaultTimeout(180_000);

const HOUR_MS = 3_600_000;
const LONG_NAME = "approval by the head of the purchasing department";
const fail = (message) => Promise.reject(new Error(message));
const keepDone = {};

const hooks = queue("hooks").handle(
  (job) => (job.attempt === 1 && job.id === "nine" ? job.retry({ delay: 0 }) : fail(job.body)),
  { maxAttempts: 20, backoff: (attempt) => (attempt < 10 ? 0 : HOUR_MS) },
);
const mails = queue("mails").handle(({ body }) => fail(body), { maxAttempts: 1 });
const reminders = queue("reminders").handle(() => {});
const orders = queue("orders").workflow(
  async (run) => {
    await run.step("charge", ({ attempt }) => attempt < 4 && fail("The bank is closed"));
    await run.waitFor("paid");
    await run.waitFor(LONG_NAME, { timeout: 1 });
  },
  { backoff: () => 0, keepDone },
);

const servers = new AsyncDisposableStack();
afterAll(() => servers.disposeAsync());
const redis = servers.adopt(await startRedisOverHttp(), (one) => one.stop());
const browser = servers.adopt(await startBrowser(), (one) => one.close());

function serve(...queues) {
  const jobs = servers.adopt(createJobs({ queues, broker: () => redis.connect(), log() {} }), (one) =>
    one.close(),
  );
  const fetch = jobs.dashboard({ authorize: () => true });
  const server = servers.adopt(Bun.serve({ port: 0, hostname: "127.0.0.1", fetch }), (one) => one.stop(true));
  return {
    jobs,
    open: async (hash, options) => (await openPage(browser, `${server.url}#/${hash}`, options)).page,
  };
}

const healthy = serve(reminders);
const { jobs, open } = serve(hooks, mails, orders, reminders);
await jobs.enqueue(reminders, {}, { delay: "2h" });
await jobs.enqueue(hooks, "acme returned 502", { id: "nine", key: "acme" });
await jobs.enqueue(orders, {}, { id: "o" });
await jobs.signal(orders, "o", "paid");
for (const cause of ["The mailbox is full", "The domain is unknown", "The server refuses the login"])
  await jobs.enqueue(mails, cause);
await eventually(async () => {
  await jobs.drain({ budget: { maxWait: 0 } });
  const [hook, order] = [await jobs.find(hooks, "nine"), await jobs.find(orders, "o")];
  return hook.attempts === 10 && order.state === "done" && (await jobs.counts(mails)).failed === 3;
}, Boolean);

test.each(["light", "dark"])("in %s colours, only trouble has a coloured headline", async (theme) => {
  const backgroundOf = async (page, title) => {
    await sees(page, title, "h1");
    expect(await accessibilityFaults(page)).toEqual([]);
    const color = await page.$eval("h1", (h1) => getComputedStyle(h1).backgroundColor);
    await page.close();
    return color;
  };
  expect(await backgroundOf(await healthy.open("", { theme }), "is fine")).toBe("rgba(0, 0, 0, 0)");
  expect(await backgroundOf(await open("", { theme }), "need a look")).toStartWith("rgb(");
});

test('the first page says "failed" only of jobs', async () => {
  const page = await open("");
  await sees(page, "3 failed jobs");
  const labels = await textsOf(page, "thead th, dt");
  expect(labels.filter((label) => /fail|error/i.test(label))).toEqual([
    "Failed",
    "errors",
    "Errors/min",
    "Failed",
  ]);
  await page.close();
});

test("a queue's overview shows its retrying errors above its charts", async () => {
  const page = await open("queues/hooks");
  await sees(page, "acme returned 502", ".failures:has(~ .charts)");
  expect(await textsOf(page, ".failures strong")).toEqual(["1 retrying"]);
  expect(await accessibilityFaults(page)).toEqual([]);
  await page.close();
});

test("the polls of a healthy queue's overview do not look for errors", async () => {
  const page = await open("api");
  const checked = [];
  page.on("request", (request) => checked.push(...(/\w+(?=\/problems)/.exec(request.url()) ?? [])));
  // The page's clock runs 20 times as fast, and somebody keeps using the page.
  await page.evaluate(() => {
    const now = performance.now.bind(performance);
    performance.now = () => now() * 20;
    setInterval(() => document.dispatchEvent(new Event("pointermove")), 50);
  });
  for (const name of ["mails", "reminders"]) {
    await page.evaluate((hash) => location.assign(hash), `#/queues/${name}`);
    for (let polls = 0; polls < 8; polls++)
      await page.waitForResponse((response) => response.url().includes("v1/queues?"));
  }
  // Only a queue with delayed jobs is checked, and only once.
  expect(checked).toEqual(["reminders"]);
  await page.close();
});

test("equal errors are shown once, and an attempt without an outcome has a row without a time", async () => {
  const page = await open("queues/hooks/jobs/nine");
  await sees(page, "Runs again");
  expect(await textsOf(page, ".timeline h2")).toEqual([
    "Enqueued",
    "Attempt 1",
    "Attempts 2 to 10 failed, 9 times with this error",
    "Runs again",
  ]);
  expect(await textsOf(page, ".timeline .unknown :is(time, p)")).toEqual([
    "",
    "No outcome was recorded, as after a crash or job.retry().",
  ]);
  expect(await textsOf(page, ".timeline pre")).toHaveLength(1);
  expect(await accessibilityFaults(page)).toEqual([]);
  await page.close();
});

test.each([1280, 360])("at %d pixels, a wait's row says that it has timed out", async (width) => {
  const page = await open("runs/orders/o", { width });
  await sees(page, LONG_NAME);
  expect(await textsOf(page, ".call small")).toEqual(["4 attempts", "signal", "signal, timed out"]);
  expect(await page.$eval(".timed-out small", (one) => one.scrollWidth - one.clientWidth)).toBe(0);
  await page.locator(".call button").click();
  await sees(page, "Attempt 4 done");
  expect(await textsOf(page, ".attempt.failed span")).toEqual([
    "Attempts 1 to 3 failed · 3 times The bank is closed",
  ]);
  expect(await accessibilityFaults(page)).toEqual([]);
  await page.close();
});

test.each([
  ["hooks", "Waiting or delayed"],
  ["mails", "Failed"],
])("on a phone, the tabs of %s take one row, and the first job is in the upper half", async (name, tab) => {
  const [width, height] = [360, 740];
  const page = await open(`queues/${name}`, { width });
  await page.setViewport({ width, height });
  await click(page, tab);
  await page.reload();
  await page.waitForSelector(".actions button");
  if (tab === "Failed") await page.waitForSelector(".causes");
  const boxesOf = (selector) =>
    page.$$eval(selector, (all) => all.map((one) => one.getBoundingClientRect().toJSON()));
  expect(new Set((await boxesOf(".tabs a")).map(({ top }) => top)).size).toBe(1);
  const [current] = await boxesOf(".tabs [aria-current]");
  expect([current.left >= 0, current.right <= width]).toEqual([true, true]);
  // The time stands in a job's first line.
  expect((await boxesOf("a.job time"))[0].bottom).toBeLessThan(height / 2);
  expect(await page.evaluate(() => [scrollY, document.documentElement.scrollWidth <= innerWidth])).toEqual([
    0,
    true,
  ]);
  expect(await accessibilityFaults(page)).toEqual([]);
  await page.close();
});
