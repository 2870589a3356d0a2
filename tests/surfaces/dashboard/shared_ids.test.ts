// needs: browser
/** A failed row opens and deletes its own dead letter, although a newer job with its id has succeeded. */
import { afterAll, expect, test } from "bun:test";
import { createJobs, PermanentError, queue } from "../../../runtimes/app/mod.ts";
import { openPage, startBrowser } from "../../support/browser.ts";
import { click, sees } from "./reading.ts";

const TOKEN = "a-token-for-this-test";
const browser = await startBrowser();
afterAll(() => browser.close());

test.each(["its page", "the list"])("deleted from %s", async (place) => {
  const summaries = queue("summaries", { dedupeWindow: 0 }).handle(
    ({ body }) => (body === "first try" ? Promise.reject(new PermanentError("No model")) : "A summary"),
    { keepDone: {} },
  );
  const jobs = createJobs({ broker: "memory", queues: [summaries], log() {} });
  await using _ = { [Symbol.asyncDispose]: () => jobs.close() };
  for (const body of ["first try", "second try"]) {
    await jobs.enqueue(summaries, body, { id: "post-7" });
    await jobs.drain();
    await Bun.sleep(2);
  }
  const dashboard = jobs.dashboard({ token: TOKEN });
  await using server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: (request) => dashboard(request) });
  const url = new URL("/#/queues/summaries/dead", server.url).href;
  const { page } = await openPage(browser, url, { session: { "eddy-token": TOKEN } });
  await sees(page, "No model", "a.job");
  if (place === "its page") {
    await page.locator("a.job").click();
    await click(page, "Show body");
    await sees(page, "first try");
    await click(page, "Delete");
    await click(page, "Delete job");
    await sees(page, "was deleted", ".notice");
  } else {
    await page.locator("li input[type=checkbox]").click();
    await click(page, "Delete");
    await click(page, "Delete 1 failed job");
    await sees(page, "was deleted", ".notice");
  }
  await page.close();
  expect((await jobs.counts(summaries)).failed).toBe(0);
  expect((await jobs.find(summaries, "post-7"))?.result).toBe("A summary");
});
