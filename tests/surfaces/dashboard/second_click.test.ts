// needs: browser, redis, nats
/** A second click in the dashboard does no second thing, and the keyboard keeps its place. */
import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { every, jobFor, queue, schedules } from "../../../runtimes/app/mod.ts";
import { startBrowser } from "../../support/browser.ts";
import { sharedTest } from "../../support/shared_test.ts";
import { KINDS, many, onChanges, operate } from "./operator.ts";
import { click, doubleClick, offered, sees, textsOf } from "./reading.ts";

setDefaultTimeout(300_000);
const browser = await startBrowser();
afterAll(() => browser.close());

/** Returns the last part of the path of each request that changes something. */
async function changesOf(page) {
  const sent: string[] = [];
  await onChanges(page, (request) => {
    sent.push(new URL(request.url()).pathname.split("/").at(-1));
    return request.continue();
  });
  return sent;
}

const placesOf = (page) =>
  page.$$eval(".head .actions button", (all) =>
    all.map((one) => JSON.stringify(one.getBoundingClientRect())),
  );
const focused = (page) => page.evaluate(() => document.activeElement.textContent.trim());

/** Presses Tab until the focus is on this text or label. */
async function tabTo(page, wanted) {
  const read = () =>
    page.evaluate(() => document.activeElement.ariaLabel ?? document.activeElement.textContent.trim());
  for (let tabs = 0; tabs < 40 && !(await read()).startsWith(wanted); tabs++)
    await page.keyboard.press("Tab");
  expect(await read()).toStartWith(wanted);
}

describe.each(KINDS)("on %s", (kind) => {
  const test = sharedTest(kind, KINDS);

  test("a run's buttons keep their places, and a sleep is skipped only after a question", async () => {
    await using app = await operate(browser, kind);
    await app.add(app.runs, [{ id: "trial", body: { name: "trial", sleeps: ["first", "second"] } }]);
    await app.jobs.start();
    const page = await app.open("runs/runs/trial");
    const sent = await changesOf(page);
    await sees(page, "sleeping", ".head .chip");
    const places = await placesOf(page);
    await doubleClick(page, "Pause", () => sees(page, "paused", ".head .chip"));
    expect(await placesOf(page)).toEqual(places);
    await doubleClick(page, "Resume", () => sees(page, "sleeping", ".head .chip"));
    await doubleClick(page, "Run now", () => sees(page, "sleeps at “first”", "dialog"));
    expect(sent).toEqual(["pause", "resume"]);
    await doubleClick(page, "Skip the sleep", () => sees(page, "has ended", ".notice"));
    await sees(page, "second", ".call.sleeping");
    expect(sent).toEqual(["pause", "resume", "run-now"]);
    expect(app.effects).toEqual([]);
  });

  test("a schedule runs once, and its notice links to the job", async () => {
    const weekly = every("weekly", "7d", queue("mails", { dedupeWindow: 0 }), {
      name: "weekly",
      holds: true,
    });
    await using app = await operate(browser, kind, { schedules: schedules(weekly) });
    await app.jobs.start();
    const page = await app.open("schedules");
    const sent = await changesOf(page);
    await doubleClick(page, "Run now", () => sees(page, "weekly enqueued its job", ".notice"));
    await page.click(".notice a");
    await sees(page, "running", ".head .chip");
    expect(sent).toEqual(["trigger"]);
  });

  test("a job runs now once, and two single clicks send one request", async () => {
    await using app = await operate(browser, kind);
    await app.add(app.mails, [{ id: "mail", body: { name: "mail" }, delay: "1d" }]);
    const page = await app.open("queues/mails/jobs/mail");
    const sent = [];
    const clicked = Promise.withResolvers<void>();
    await onChanges(page, (request) => sent.push(request) && clicked.promise.then(() => request.continue()));
    await click(page, "Run now");
    expect(await offered(page)).toEqual([]);
    await page.mouse.down();
    await page.mouse.up();
    clicked.resolve();
    await sees(page, "The delay of mail has ended", ".notice");
    expect(sent).toHaveLength(1);
    expect(await focused(page)).toBe("mail");
    await app.settle();
    expect(app.effects).toEqual(["mail"]);
  });

  test("after a dead letter is deleted, its page shows a newer job of its id only when asked", async () => {
    await using app = await operate(browser, kind);
    await app.add(app.mails, [{ id: "doc", body: { error: "alpha" } }]);
    await app.add(app.mails, [{ id: "doc", body: {}, delay: "1d" }]);
    const page = await app.open("queues/mails/dead");
    await page.locator("a.job").click();
    await click(page, "Delete");
    await click(page, "Delete job");
    await sees(page, "doc was deleted", ".notice");
    expect(await textsOf(page, ".head :is(.chip, button)")).toEqual(["gone"]);
    await click(page, "Show the newest job with this id");
    await sees(page, "delayed", ".head .chip");
    expect(await app.jobs.counts(app.mails)).toMatchObject({ failed: 0, delayed: 1 });
  });

  test("a group's final job runs early only after a question", async () => {
    await using app = await operate(browser, kind);
    const members = many(20, (n) => ({ body: { name: "member" }, ...(n >= 9 && { delay: "1d" }) }));
    const whenDone = jobFor(app.mails, { name: "final" }, { id: "final" });
    await app.jobs.enqueueMany(app.mails, members, { whenDone });
    await app.settle();
    const page = await app.open("queues/mails/jobs/final");
    const sent = await changesOf(page);
    await sees(page, "Waits for its group", ".timeline");
    await doubleClick(page, "Run now", () => sees(page, "11 of 20 members have not ended", "dialog"));
    expect(sent).toEqual([]);
    await click(page, "Run early");
    await sees(page, "has ended", ".notice");
    await app.settle();
    expect(app.effects).toEqual([...Array(9).fill("member"), "final"]);
  });
});

test("the keyboard keeps its place through a change, and a held Enter confirms nothing", async () => {
  await using app = await operate(browser, "SQLite");
  await app.add(app.runs, [{ id: "order", body: { name: "order", signals: ["paid"] } }]);
  await app.jobs.start();
  const page = await app.open("runs/runs/order");
  const sent = await changesOf(page);
  await sees(page, "waiting", ".head .chip");
  await tabTo(page, "Pause");
  await page.keyboard.press("Enter");
  await sees(page, "Asked to pause", ".notice");
  await sees(page, "paused", ".head .chip");
  expect(await focused(page)).toBe("Pause");

  await tabTo(page, "Send signal");
  await page.keyboard.down("Enter");
  await sees(page, "once it is resumed", "dialog");
  await page.keyboard.down("Enter");
  await page.keyboard.up("Enter");
  await tabTo(page, "Send");
  expect(sent).toEqual(["pause"]);
  await page.keyboard.press("Enter");
  await sees(page, "The signal was delivered", ".notice");
  await page.waitForFunction(
    () => !document.querySelector("dialog") && document.activeElement !== document.body,
  );
  await click(page, "Resume");
  await sees(page, "done", ".head .chip");
});

test("the keyboard alone leads from the first page to a dead letter, deletes it, and opens the runs", async () => {
  await using app = await operate(browser, "SQLite");
  await app.add(
    app.mails,
    many(2, (n) => ({ id: `mail-${n}`, body: { error: "down" } })),
  );
  const page = await app.open("");
  const enter = async (wanted, next, selector) => {
    await tabTo(page, wanted);
    await page.keyboard.press("Enter");
    await sees(page, next, selector);
  };
  await sees(page, "Fix the cause");
  await enter("mails", "Choose all 2", "main");
  await tabTo(page, "Choose mail-1");
  await page.keyboard.press("Space");
  await enter("Delete 1 job", "Delete 1 failed job", "dialog button");
  expect(await focused(page)).toBe("Close");
  await enter("Delete 1 failed job", "was deleted", ".notice");
  await page.waitForSelector("dialog", { hidden: true });
  expect(await focused(page)).toBe("Delete chosen");
  await enter("PermanentError: down", "Attempt 1 failed", ".timeline");
  await enter("Redrive", "is ready again", ".notice");
  expect(await focused(page)).toBe("mail-0");
  await enter("Runs", "No workflow has a run yet", "main");
});
