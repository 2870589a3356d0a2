// needs: browser
/** A job's page and its row say why it waits, and offer only what would work. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { startBrowser } from "../../support/browser.ts";
import { onChanges, operate } from "./operator.ts";
import { click, offered, sees } from "./reading.ts";

setDefaultTimeout(300_000);
const browser = await startBrowser();
afterAll(() => browser.close());

test("a job of a paused key has no time and no Run now", async () => {
  await using app = await operate(browser, "SQLite");
  await app.jobs.pauseKey(app.mails, "acme");
  await app.jobs.enqueue(app.mails, {}, { key: "acme" });
  await app.jobs.drain({ budget: { maxWait: 0 } });
  const page = await app.open("queues/mails/delayed");
  await sees(page, "key paused", "a.job");
  await page.click("a.job");
  await sees(page, "Waits until its key is resumed", ".timeline");
  expect(await offered(page)).toEqual(["Delete"]);
});

test("a ready job names its paused queue, and then the worker that it waits for", async () => {
  await using app = await operate(browser, "SQLite");
  await app.jobs.enqueue(app.mails, {}, { id: "mail" });
  await app.jobs.pauseQueue(app.mails);
  const page = await app.open("queues/mails/jobs/mail");
  await sees(page, "Waits until its queue is resumed", ".timeline");
  await app.jobs.resumeQueue(app.mails);
  await sees(page, "Waits for a free worker", ".timeline");
});

test("a signal that the server calls late is not shown as delivered", async () => {
  await using app = await operate(browser, "SQLite");
  await app.add(app.runs, [{ id: "order", body: { signals: ["paid"] } }]);
  const page = await app.open("runs/runs/order");
  const body = JSON.stringify({ outcome: "late" });
  await onChanges(page, (request) => request.respond({ contentType: "application/json", body }));
  await click(page, "Send signal");
  await click(page, "Send");
  await sees(page, "came too late, because the wait had ended. It is kept", ".notice");
});

test.each([1_024, 390])("at %d pixels, a long key leaves a row's error and id their room", async (width) => {
  await using app = await operate(browser, "SQLite");
  await app.add(app.mails, [{ id: "mail-1", key: "k".repeat(129), body: { error: "The mailbox is full" } }]);
  const page = await app.open("queues/mails/dead", { width });
  await sees(page, "mailbox", "a.job");
  expect(await page.$eval("a.job .what", ({ clientWidth }) => clientWidth)).toBeGreaterThan(width / 3);
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBeLessThanOrEqual(width);
});
