// needs: browser
/** Runs of a workflow, in the dashboard. */
import { expect, test } from "bun:test";
import { defineWorker, queue } from "../../src/mod.ts";
import { accessibilityFaults, openPage, startBrowser } from "../support/browser.ts";
import { serve } from "./served.ts";
import { TOKEN } from "./tokens.ts";

const orders = queue("orders").workflow(async (run) => {
  await run.step("charge", () => 5n, { undo: () => {} });
  if (await run.waitFor("fail")) throw new Error("no van");
});

test("a run is paused, cancelled, restarted and deleted", async () => {
  await using stack = new AsyncDisposableStack();
  const browser = stack.adopt(await startBrowser(), (one) => one.close());
  const served = stack.adopt(await serve(defineWorker({ queues: [orders] })), (one) => one.stop());
  await served.producer.enqueue(orders, {}, { id: "o" });
  const session = { "eddy-token": TOKEN };
  const { page, faults } = await openPage(browser, `${served.url}#/queues/orders/jobs/o`, { session });
  const sees = (text: string, place = "body") =>
    page.waitForFunction(
      (one, where) => document.querySelector(where)?.textContent.includes(one),
      {},
      text,
      place,
    );
  const click = (text: string) => page.locator(`xpath/.//button[normalize-space(.)="${text}"]`).click();

  await sees("waiting", ".head .chip");
  expect(await accessibilityFaults(page)).toEqual([]);
  await click("Pause");
  await sees("paused", ".head .chip");
  await click("Cancel");
  await click("Cancel run");
  await sees("cancelled", ".head .chip");
  await sees("undo charge");
  expect(await page.$(".done")).toBeNull();
  await click("Restart");
  await click("Restart run");
  await sees("waiting", ".head .chip");
  await served.producer.signal(orders, "o", "fail");
  await sees('It cannot be resumed: its step "charge" was undone');
  await click("Delete");
  await click("Delete run");
  await sees("o was deleted");
  expect(await served.producer.find(orders, "o")).toBeUndefined();
  expect(faults.filter((fault) => !fault.includes("status of 404"))).toEqual([]);
}, 300_000);
