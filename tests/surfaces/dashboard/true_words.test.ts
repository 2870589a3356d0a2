// needs: browser
/** The search, the lists of runs, schedules and keys, and the switches say what is so. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { cron, queue } from "../../../runtimes/app/mod.ts";
import { openPage, startBrowser } from "../../support/browser.ts";
import { until } from "../../support/until.ts";
import { click, search, sees, textsOf } from "./reading.ts";
import { serve } from "./served.ts";
import { TOKEN } from "./tokens.ts";

setDefaultTimeout(120_000);

const browser = await startBrowser();
afterAll(() => browser.close());

const LATER = { delay: "1 day" };
const mails = queue("mails").handle(() => {});
const orders = queue("orders").workflow((run) => run.waitFor(run.body));

async function open(hash, options = {}) {
  const { jobs, url, stop } = await serve({ queues: [mails, orders], ...options });
  const { page } = await openPage(browser, url + hash, { session: { "eddy-token": TOKEN } });
  page.setDefaultTimeout(30_000);
  await page.waitForSelector("main#main h1");
  const visit = (to) => page.evaluate((next) => location.assign(next), to);
  return { jobs, page, visit, [Symbol.asyncDispose]: () => page.close().then(stop) };
}

test("a search finds a queue's first job, and can be repeated", async () => {
  await using app = await open("");
  const { jobs, page } = app;
  await click(page, "Auto-refresh");
  await jobs.enqueue(mails, null, { id: "welcome-1", ...LATER });
  await search(page, "welcome");
  await sees(page, "Found 1 job", "h1");
  await jobs.enqueue(mails, null, { id: "welcome-2", ...LATER });
  await search(page, "welcome");
  await sees(page, "Found 2 jobs", "h1");
});

test("a search lists the exact id first", async () => {
  await using app = await open("");
  await app.jobs.enqueue(mails, null, { id: "order-19", ...LATER });
  for (const n of [10, 11, 12, 13, 14, 1])
    await app.jobs.enqueue(orders, "paid", { id: `order-${n}`, ...LATER });
  await app.visit("#/find?search=order-1%20");
  await sees(app.page, "Found 7 jobs", "h1");
  expect((await textsOf(app.page, ".what code"))[0]).toBe("order-1");
});

test("runs are found by their call, and by a tag with a space behind it", async () => {
  await using app = await open("");
  const { jobs, page } = app;
  await jobs.enqueue(orders, "paid", { id: "a", tags: ["vip"] });
  await jobs.enqueue(orders, "packed", { id: "b", tags: ["vip"] });
  await until("both wait", async () => (await jobs.list({ state: "waiting" })).runs.length === 2);
  await app.visit("#/runs?step=paid");
  await click(page, "wait");
  await sees(page, "at paid", ".runs li");
  await page.type("input[name=Tag]", "vip \n");
  await page.waitForFunction(() => location.hash.includes("tag="));
  expect(page.url()).toMatch(/tag=vip(&|$)/);
  await sees(page, "at paid", ".runs li");
  expect(await textsOf(page, ".runs code")).toEqual(["a"]);
});

test("a list of blocked runs says where it ends, and shortens long keys", async () => {
  const stuck = queue("stuck").workflow(() => new Promise(() => {}), { concurrency: 60 });
  await using app = await open("", { queues: [stuck] });
  const { jobs, page } = app;
  await jobs.enqueueMany(stuck, Array(51).fill({ body: null, key: "k".repeat(129) }));
  await until("all are blocked", async () => {
    return (await jobs.list({ state: "blocked", limit: 100 })).runs.length === 51;
  });
  await search(page, "not an open call");
  await sees(page, "These are the newest 50 of 51");
  expect((await textsOf(page, ".runs .tags a"))[0]).toBe(`key ${"k".repeat(24)}…`);
});

test("a plain queue under Runs keeps the filter, and leads to its jobs", async () => {
  await using app = await open("#/runs?queue=mails");
  await sees(app.page, "mails has a plain handler, so it has no runs. See its jobs");
  await app.page.select("select[name=Workflow]", "orders");
  await sees(app.page, "No run matches the filter");
});

test("the page updates after a sign-in, if its switch says so", async () => {
  await using app = await open("");
  const { jobs, page } = app;
  await click(page, "Auto-refresh");
  await page.click("button[aria-label='Sign out']");
  await page.locator("input[type=password]").fill(TOKEN);
  await page.keyboard.press("Enter");
  await sees(page, "queues are fine", "h1");
  expect(await page.$eval(".live", (button) => button.ariaPressed)).toBe("true");
  await jobs.pauseQueue(mails);
  await sees(page, "1 queue needs a look", "h1");
});

test("a schedule shows its next time in its zone, and when it was run by hand", async () => {
  const schedule = cron("digest", "0 9 6 6 *", mails, null, { timeZone: "Asia/Tokyo" });
  await using app = await open("#/schedules", { schedules: [schedule] });
  await sees(app.page, "09:00 Asia/Tokyo", ".schedules li p");
  expect((await textsOf(app.page, ".schedules p + p"))[0]).toMatch(/^6 Jun( \d+)?, 09:00 Asia\/Tokyo$/);
  await click(app.page, "Run now");
  await sees(app.page, "last ", ".schedules li p");
});

test("a paused key is resumed where it is listed", async () => {
  await using app = await open("");
  const { jobs, page } = app;
  await jobs.pauseKey(mails, "acme");
  await app.visit("#/queues/mails");
  await click(page, "Resume key");
  await sees(page, "The key acme is no longer paused", ".notice");
  expect(await jobs.pausedKeys(mails)).toEqual([]);
});
