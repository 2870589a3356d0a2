// needs: browser
/** With only the dashboard, an operator can tell what became of a mail by its id. */
import { afterAll, expect, test } from "bun:test";
import { createJobs, PermanentError, queue } from "../../../runtimes/app/mod.ts";
import { openPage, startBrowser } from "../../support/browser.ts";
import { search, sees, textsOf } from "./reading.ts";

const TOKEN = "a-token-for-this-test";
const browser = await startBrowser();
afterAll(() => browser.close());

test("a sent, a cancelled, an expired and a failed mail differ in the search and on their pages", async () => {
  const mails = queue("mails").handle(
    ({ body }) => (body === "nobody" ? Promise.reject(new PermanentError("No such address")) : "Sent"),
    { keepDone: {} },
  );
  const invoices = queue("invoices").handle((job) => job.enqueue(mails, "ada", { id: "mail-1" }));
  const jobs = createJobs({ broker: "memory", queues: [mails, invoices], log() {} });
  await using _ = { [Symbol.asyncDispose]: () => jobs.close() };
  await jobs.enqueue(invoices, null, { id: "invoice-7" });
  for (const id of ["mail-2", "mail-5"]) await jobs.enqueue(mails, "bob", { id, key: "north", delay: "1h" });
  await jobs.enqueue(mails, "cy", { id: "mail-3", expires: 1 });
  await jobs.enqueue(mails, "nobody", { id: "mail-4" });
  await jobs.cancel(mails, "mail-2");
  await Bun.sleep(5);
  await jobs.drain();
  const dashboard = jobs.dashboard({ token: TOKEN });
  await using server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: (request) => dashboard(request) });
  const { page } = await openPage(browser, server.url.href, { session: { "eddy-token": TOKEN } });
  const open = async (id: string, state: string) => {
    await page.goto(server.url.href);
    await search(page, id);
    await sees(page, "Found 1 job", "h1");
    expect(await textsOf(page, ".found h2")).toEqual([`mails ${state}`]);
    await page.locator("a.job").click();
    await sees(page, state, ".title .chip");
  };

  for (const [id, state, last] of [
    ["mail-2", "cancelled", "Cancelled"],
    ["mail-3", "expired", "Expired"],
    ["mail-4", "failed", "Failed after 1 attempt"],
    ["mail-1", "done", "Done"],
  ]) {
    await open(id, state);
    expect((await textsOf(page, ".timeline h2")).at(-1)).toStartWith(last);
  }
  await sees(page, "Enqueued by", ".pairs");
  await page.locator(".pairs a").click();
  await sees(page, "invoice-7", "h1");

  await page.goto(new URL("/#/queues/mails/jobs/mail-5", server.url).href);
  await sees(page, "delayed", ".title .chip");
  await jobs.cancel(mails, "mail-5");
  await sees(page, "cancelled", ".title .chip");
  await page.close();
});
