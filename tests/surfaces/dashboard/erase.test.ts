// needs: browser, redis
/** The button that erases a key. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { accessibilityFaults, startBrowser } from "../../support/browser.ts";
import { many, onChanges, operate, WORKER } from "./operator.ts";
import { click, doubleClick, offered, sees, textsOf } from "./reading.ts";

setDefaultTimeout(300_000);
const browser = await startBrowser();
afterAll(() => browser.close());

const mail = (key) => (n) => ({ id: `${key}-${n}`, key, body: {}, delay: "1d" });

/** Gives acme a failed run whose undo has failed too, and a delayed mail. */
async function withFailedUndo(app) {
  const body = { name: "order", sleeps: ["nap"], undoError: "No refund" };
  await app.add(app.runs, [{ id: "order", key: "acme", body }]);
  await app.jobs.cancel(app.runs, "order");
  await app.add(app.mails, many(1, mail("acme")));
}

test("a Worker on the free plan erases a key page by page, in all queues", async () => {
  await using app = await operate(browser, WORKER);
  await app.add(app.mails, [...many(230, mail("acme")), ...many(2, mail("bolt"))]);
  await app.add(app.mails, [{ key: "acme", body: { error: "No address" } }]);
  await app.add(app.runs, [{ id: "done", key: "acme", body: { name: "done" } }]);
  const page = await app.open("runs?key=acme&queue=runs");
  let requests = 0;
  await onChanges(page, (request, number) => {
    requests = number;
    return request.continue();
  });
  await doubleClick(page, "Erase acme", () => sees(page, "Erase all data of acme?"));
  await sees(page, "This cannot be undone.", "dialog");
  await sees(page, "It cannot reach jobs that never got the key", "dialog");
  expect(requests).toBe(0);
  await click(page, "Erase all data");
  await sees(page, "232 items erased");
  expect(requests).toBeGreaterThan(1);
  expect(await textsOf(page, "dialog .error")).toEqual([]);
  expect(await app.jobs.counts(app.mails)).toMatchObject({ delayed: 2, failed: 0 });
  expect(await app.jobs.find(app.runs, "done")).toBeUndefined();
});

test("by keyboard, it links to a run that it has kept, and a repeat takes that after its undo", async () => {
  await using app = await operate(browser, "SQLite");
  await withFailedUndo(app);
  const page = await app.open("runs?key=acme");
  const focused = () => page.evaluate(() => document.activeElement.textContent.trim());
  await sees(page, "Erase acme");
  await page.focus("button.stops");
  await page.keyboard.press("Tab");
  await page.keyboard.press("Enter");
  await sees(page, "This cannot be undone.", "dialog");
  expect(await focused()).toBe("Close");
  await page.keyboard.press("Tab");
  await page.keyboard.press("Enter");
  await sees(page, "Erase again", "dialog button:not([aria-disabled=true])");
  expect(await textsOf(page, "dialog :is(h2, h3)")).toEqual(["1 item erased", "1 kept"]);
  await sees(page, "The erase is incomplete", "dialog [role=alert]");
  await sees(page, "undo", "dialog li");
  expect(await page.$eval("dialog li a", ({ hash }) => hash)).toBe("#/queues/runs/jobs/order");
  expect(await accessibilityFaults(page)).toEqual([]);

  app.service.isFixed = true;
  await app.jobs.resume(app.runs, "order");
  await app.settle();
  expect(await focused()).toBe("Erase again");
  await page.keyboard.press("Enter");
  await sees(page, "2 items erased");
  await sees(page, "Close", "dialog button");
  expect(await textsOf(page, "dialog :is(h3, .error)")).toEqual([]);
  expect(app.effects).toEqual(["refund order"]);
  await page.keyboard.press("Escape");
  await sees(page, "No run matches");
  expect(await focused()).toBe("Erase acme");
});

test("if its dialog is closed during the last request, the notice says that it is incomplete", async () => {
  await using app = await operate(browser, "SQLite");
  const page = await app.open("runs?key=acme");
  const sent = Promise.withResolvers();
  await onChanges(page, sent.resolve);
  await click(page, "Erase acme");
  await click(page, "Erase all data");
  const request = await sent.promise;
  await page.keyboard.press("Escape");
  await page.waitForSelector("dialog", { hidden: true });
  await request.respond({
    contentType: "application/json",
    body: '{"changed":3,"refused":[],"isIncomplete":true}',
  });
  await sees(page, "3 items erased. The erase is incomplete", ".notice");
});

test("a list that is narrowed by a tag or a state has no such button", async () => {
  await using app = await operate(browser, "SQLite");
  for (const query of ["tag=acme", "key=acme&tag=shop", "key=acme&state=failed"]) {
    const page = await app.open(`runs?${query}`);
    await sees(page, "Cancel all");
    expect((await offered(page)).join()).not.toContain("Erase");
  }
});
