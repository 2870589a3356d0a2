// needs: browser, redis, nats
/** An action in the dashboard changes exactly the jobs that were confirmed, and says how many. */
import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { accessibilityFaults, startBrowser } from "../../support/browser.ts";
import { eventually } from "../../support/eventually.ts";
import { sharedTest } from "../../support/shared_test.ts";
import { KINDS, loseResponse, many, onChanges, operate, WORKER } from "./operator.ts";
import { click, sees, textsOf } from "./reading.ts";

setDefaultTimeout(300_000);
const browser = await startBrowser();
afterAll(() => browser.close());

const failing = (length, error, more = {}) =>
  many(length, (n) => ({ body: { name: `${error} ${n}`, error }, ...more }));
const failed = async ({ jobs, mails }) => (await jobs.counts(mails)).failed;
const statesOf = async ({ jobs }) =>
  Object.fromEntries((await jobs.list({ limit: 1_000 })).runs.map(({ id, state }) => [id, state]));

/** Three ids die of "alpha", and then of "bravo". */
async function twins(app) {
  for (const error of ["alpha", "bravo"])
    await app.add(
      app.mails,
      failing(3, error).map((job, n) => ({ ...job, id: `doc-${n}` })),
    );
}

/** Returns the names of the dead letters, by running them. */
async function redriveRest(app) {
  app.service.isFixed = true;
  await app.jobs.redrive(app.mails);
  await app.settle();
  return app.effects.sort();
}

describe.each([...KINDS, WORKER])("deletes, redrives and runs' actions on %s", (kind) => {
  const test = sharedTest(kind, KINDS);

  test("found dead letters are deleted and redriven without the others of their ids", async () => {
    await using app = await operate(browser, kind);
    await twins(app);
    const page = await app.open("queues/mails/dead?search=bravo");
    await click(page, "Delete all found");
    await click(page, "Delete 3 failed jobs");
    await sees(page, "3 failed jobs of mails were deleted", ".notice");

    await app.add(app.mails, [{ id: "doc-0", body: { name: "bravo again", error: "bravo" } }]);
    await click(page, "Redrive all found");
    await click(page, "Redrive 1 job");
    await sees(page, "1 job of mails is ready again", ".notice");
    app.service.isFixed = true;
    await app.settle();
    expect(app.effects.splice(0)).toEqual(["bravo again"]);
    expect(await redriveRest(app)).toEqual(["alpha 0", "alpha 1", "alpha 2"]);
  });

  test("a cancel takes the counted runs, and none that has begun to match since", async () => {
    await using app = await operate(browser, kind);
    const order = (id, signals) => ({ id, tags: ["shop"], body: { name: id, signals, sleeps: ["review"] } });
    await app.add(
      app.runs,
      many(3, (n) => order(`older-${n}`, ["shipped"])),
    );
    await app.add(app.runs, [order("listed", [])]);
    const page = await app.open("runs?tag=shop&state=sleeping");
    await click(page, "Cancel all");
    await sees(page, "Cancel 1 run?");
    for (let n = 0; n < 3; n++) await app.jobs.signal(app.runs, `older-${n}`, "shipped");
    await app.settle();
    await click(page, "Cancel 1 run");
    await sees(page, "1 of 1 run cancelled");
    await app.settle();
    expect(app.effects).toEqual(["refund listed"]);
  });

  test("Delete all and Redrive all leave the jobs that fail after the question", async () => {
    await using app = await operate(browser, kind);
    await app.add(app.mails, failing(130, "early"));
    const page = await app.open("queues/mails/dead");
    await sees(page, "early", "a.job");
    await page.click("button.live");
    await app.add(app.mails, failing(20, "unseen"));
    await click(page, "Delete all");
    await sees(page, "Delete 150 failed jobs of mails?");
    await app.add(app.mails, failing(110, "late"));
    await click(page, "Delete 150 failed jobs");
    await sees(page, "150 failed jobs of mails were deleted", ".notice");

    await click(page, "Redrive all");
    await sees(page, "Redrive 110 failed jobs of mails?");
    await app.add(app.mails, failing(5, "last"));
    await click(page, "Redrive 110 jobs");
    await sees(page, "110 jobs of mails are ready again", ".notice");
    app.service.isFixed = true;
    await app.settle();
    expect(app.effects.sort()).toEqual(many(110, (n) => `late ${n}`).sort());
    expect(await failed(app)).toBe(5);
  });

  test("a lost response leaves the count of paused runs true", async () => {
    await using app = await operate(browser, kind);
    await app.add(
      app.runs,
      many(110, (name) => ({ body: { name, sleeps: ["nap"] } })),
    );
    const page = await app.open("runs?state=sleeping");
    await onChanges(page, (request, number) => (number === 1 ? loseResponse(request) : request.continue()));
    await click(page, "Pause all");
    await click(page, "Pause 110 runs");
    await sees(page, "110 of 110 runs paused");
    await app.settle();
    expect(Object.values(await statesOf(app))).toEqual(Array(110).fill("paused"));
  });

  test("a key's runs are cancelled without its plain jobs, which only its stop takes", async () => {
    await using app = await operate(browser, kind);
    const run = (id) => ({ id, key: "acme", body: { name: id, sleeps: ["nap"] } });
    const mail = (key) => (n) => ({ id: `${key}-${n}`, key, body: {}, delay: "1d" });
    await app.add(app.mails, [...many(30, mail("acme")), ...many(2, mail("bolt"))]);
    await app.add(app.runs, [run("a"), run("b")]);
    const page = await app.open("runs?key=acme");
    await click(page, "Cancel all");
    await sees(page, "Cancel 2 runs?");
    await app.add(app.runs, [run("later")]);
    await click(page, "Cancel 2 runs");
    await sees(page, "2 of 2 runs cancelled");
    await click(page, "Close");
    await app.settle();
    expect(await statesOf(app)).toEqual({ a: "cancelled", b: "cancelled", later: "sleeping" });
    expect((await app.jobs.counts(app.mails)).delayed).toBe(32);

    await click(page, "Stop all work of acme");
    await sees(page, "all unfinished plain jobs with this key", "dialog");
    await sees(page, "mails", "dialog");
    await click(page, "Stop all work");
    await sees(page, "31 jobs cancelled");
    await app.settle();
    expect((await statesOf(app)).later).toBe("cancelled");
    expect((await app.jobs.counts(app.mails)).delayed).toBe(2);
  });
});

describe.each(KINDS)("on %s", (kind) => {
  const test = sharedTest(kind, KINDS);

  test("a row opens and ticks its own dead letter", async () => {
    await using app = await operate(browser, kind);
    await twins(app);
    const page = await app.open("queues/mails/dead");
    await page.locator("xpath/.//li[contains(., 'bravo 1')]/input").click();
    await sees(page, "1 chosen");
    await click(page, "Delete 1 job");
    await click(page, "Delete 1 failed job");
    await sees(page, "was deleted", ".notice");
    for (const error of ["alpha", "bravo"]) {
      await page.locator(`xpath/.//a[contains(., '${error} 2')]`).click();
      await sees(page, error, ".timeline");
      await click(page, "Show body");
      await sees(page, `${error} 2`, "aside");
      await page.goBack();
    }
    expect(await redriveRest(app)).toEqual(["alpha 0", "alpha 1", "alpha 2", "bravo 0", "bravo 2"]);
  });

  test("deleting a delayed job spares the running one with its id", async () => {
    await using app = await operate(browser, kind);
    const options = { id: "doc-1", unique: "untilStarted" };
    await app.jobs.enqueue(app.mails, { name: "running", holds: true }, options);
    await app.jobs.start();
    await eventually(() => app.service.holding, Boolean);
    await eventually(
      () => app.jobs.enqueue(app.mails, { name: "delayed" }, { ...options, delay: "1d" }),
      ({ duplicate }) => !duplicate,
    );
    const page = await app.open("queues/mails/held");
    await page.locator("a.job").click();
    await sees(page, "running", ".head .chip");
    await page.evaluate(() => location.assign("#/queues/mails/delayed"));
    await page.locator("a.job").click();
    await click(page, "Delete");
    await click(page, "Delete job");
    await sees(page, "doc-1 was deleted", ".notice");
    expect(await app.jobs.counts(app.mails)).toMatchObject({ running: 1, delayed: 0 });
    app.service.release.resolve();
    await eventually(
      () => app.effects.join(),
      (names) => names === "running",
    );
  });

  test("a job that starts while its question is open is not deleted", async () => {
    await using app = await operate(browser, kind);
    await app.jobs.enqueue(app.mails, { name: "mail", holds: true }, { id: "mail", delay: "1d" });
    await app.jobs.start();
    const page = await app.open("queues/mails/jobs/mail");
    await click(page, "Delete");
    await sees(page, "will not run", "dialog");
    await app.jobs.runNow(app.mails, "mail");
    await eventually(() => app.service.holding, Boolean);
    await click(page, "Delete job");
    await sees(page, "has moved on", "dialog");
    app.service.release.resolve();
    await eventually(
      () => app.effects.join(),
      (names) => names === "mail",
    );
  });

  test("a search narrows the jobs of a key", async () => {
    await using app = await operate(browser, kind);
    const retry = (key, error) => ({ key, body: { name: `${key} ${error}`, error, retries: true } });
    await app.add(app.mails, [retry("acme", "timeout"), retry("acme", "refused"), retry("bolt", "timeout")]);
    const page = await app.open("queues/mails/delayed?key=acme");
    await page.locator("main input[type=search]").fill("timeout ");
    await sees(page, "Only jobs with “timeout” and the key “acme”");
    await click(page, "Retry now");
    await sees(page, "the key “acme”", "dialog");
    await click(page, "Retry now");
    await sees(page, "1 retrying job of mails is ready now", ".notice");
    app.service.isFixed = true;
    await app.settle();
    expect(app.effects).toEqual(["acme timeout"]);
  });

  test("a delete shows its progress, stops, continues after a lost response, and names what had left", async () => {
    await using app = await operate(browser, kind);
    const mail = (n) => ({ id: `mail-${n}`, body: { error: "down" } });
    await app.add(app.mails, many(350, mail));
    const page = await app.open("queues/mails/dead?search=down");
    const stopped = Promise.withResolvers<void>();
    await onChanges(page, async (request, number) => {
      if (number === 2) await stopped.promise;
      await (number === 3 ? loseResponse(request) : request.continue());
    });
    await click(page, "Delete all found");
    await click(page, "Delete 350 failed jobs");
    await sees(page, "50 of 350 failed jobs deleted", "dialog h2");
    expect(await page.$eval("dialog progress", ({ position }) => position)).toBeCloseTo(50 / 350);
    await click(page, "Stop");
    stopped.resolve();
    await sees(page, "It has stopped");
    expect(await textsOf(page, "dialog h2")).toEqual(["150 of 350 failed jobs deleted"]);
    expect(await failed(app)).toBe(200);

    await app.jobs.delete(app.mails, "mail-0");
    await click(page, "Continue");
    await sees(page, "1 had moved on");
    expect(await textsOf(page, "dialog :is(h2, li code)")).toEqual([
      "349 of 350 failed jobs deleted",
      "mail-0",
    ]);
    expect(await failed(app)).toBe(0);
    expect(await accessibilityFaults(page)).toEqual([]);
    await page.click("dialog li a");
    await page.waitForSelector("dialog", { hidden: true });
  });
});

test("a list says where it ends, and Delete all goes beyond that", async () => {
  await using app = await operate(browser, "SQLite");
  await app.add(app.mails, failing(1_050, "down"));
  const page = await app.open("queues/mails/dead");
  await click(page, "Show more");
  await sees(page, "Choose all 200");
  await click(page, "Show more");
  await sees(page, "The list ends at the newest 1,000 of 1,050 jobs");
  await click(page, "Delete all");
  await click(page, "Delete 1,050 failed jobs");
  await sees(page, "1,050 failed jobs of mails were deleted", ".notice");
  expect(await failed(app)).toBe(0);
});

test("Escape stops an action, and a notice has its count", async () => {
  await using app = await operate(browser, "SQLite");
  await app.add(app.mails, failing(250, "down"));
  const page = await app.open("queues/mails/dead");
  await onChanges(page, (request) => page.keyboard.press("Escape").then(() => request.continue()));
  await click(page, "Redrive all");
  await click(page, "Redrive 250 jobs");
  await sees(page, "100 of 250 failed jobs redriven. It has stopped.", ".notice");
  expect(await failed(app)).toBe(150);
});

test("a link whose ref is stale says that it shows the newest job of its id", async () => {
  await using app = await operate(browser, "SQLite");
  await app.add(app.mails, [{ id: "doc", body: { error: "alpha" } }]);
  const page = await app.open("queues/mails/dead");
  await sees(page, "alpha", "a.job");
  await page.click("button.live");
  await app.jobs.delete(app.mails, "doc");
  await app.add(app.mails, [{ id: "doc", body: {}, delay: "1d" }]);
  await page.click("a.job");
  await sees(page, "This is the newest job with its id, which may be another", ".stale");
  await sees(page, "delayed", ".head .chip");
});
