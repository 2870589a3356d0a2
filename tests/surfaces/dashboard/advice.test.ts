// needs: browser, redis
/** Breaks a deploy in four ways, on Redis over HTTP with drains. Only the dashboard's advice is followed. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import type { Page } from "puppeteer-core";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { accessibilityFaults, openPage, startBrowser } from "../../support/browser.ts";
import { eventually } from "../../support/eventually.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { click, offered, sees, textsOf } from "./reading.ts";

setDefaultTimeout(240_000);

const deploy = { isBroken: false };
const finished: string[] = [];
const attempts = { maxAttempts: 3, backoff: () => 0 };

function work(name: string, error: string): void {
  if (deploy.isBroken) throw new Error(error);
  finished.push(name);
}

const mails = queue<number>("mails").handle(
  ({ body }) => work("mails", `HTTP ${body} from the mailer`),
  attempts,
);
const invoices = queue("invoices").workflow(
  (run) => run.step("print", () => work("invoices", `No PDF/A-3 font for invoice ${run.body}`)),
  attempts,
);
const orders = queue("orders").workflow(async (run) => {
  await run.step("charge", () => {}, { undo: () => {} });
  await run.step("ship", () => work("orders", "403 from storage: bad key"));
}, attempts);
const trials = queue("trials").workflow(async (run) => {
  await run.step(deploy.isBroken ? "greet" : "welcome", () => {});
  await run.waitFor("paid");
  await run.step("upgrade", () => void finished.push("trials"));
});

const servers = new AsyncDisposableStack();
afterAll(() => servers.disposeAsync());
const redis = servers.adopt(await startRedisOverHttp(), (one) => one.stop());
const jobs = servers.adopt(
  createJobs({ queues: [mails, invoices, orders, trials], broker: () => redis.connect(), log: () => {} }),
  (one) => one.close(),
);
const fetch = jobs.dashboard({ authorize: () => true });
const server = servers.adopt(Bun.serve({ port: 0, hostname: "127.0.0.1", fetch }), (one) => one.stop(true));
const browser = servers.adopt(await startBrowser(), (one) => one.close());

const drain = () => jobs.drain({ budget: { maxTime: "50s", maxRequests: 50, maxWait: 0 } });
const drainUntil = (isReached: () => unknown) => eventually(() => drain().then(isReached), Boolean);

/** Follows a group of the first page, and returns the buttons of the page that it leads to. */
async function follow(page: Page, group: string): Promise<string[]> {
  await click(page, "Queues");
  await click(page, group);
  await page.waitForSelector(".head .actions button:not([aria-disabled=true])");
  return await offered(page);
}

test("each piece of advice leads to finished work", async () => {
  const ids = ["1", "2", "3", "4"];
  for (const id of ids) await jobs.enqueue(trials, {}, { id });
  await drainUntil(async () => (await jobs.list({ state: "waiting" })).runs.length === 4);
  deploy.isBroken = true;
  for (const status of [401, 401, 429]) await jobs.enqueue(mails, status);
  for (const id of ids) {
    await Promise.all([
      jobs.enqueue(orders, id),
      jobs.enqueue(invoices, id),
      jobs.signal(trials, id, "paid"),
    ]);
  }
  await drainUntil(async () => {
    const counts = await Promise.all([mails, orders, invoices].map((one) => jobs.counts(one)));
    const { runs } = await jobs.list({ state: "blocked" });
    return counts.map(({ failed }) => failed).join() === "3,4,4" && runs.length === 4;
  });

  const { page, faults } = await openPage(browser, server.url.origin);
  await sees(page, "4 blocked", ".failures");
  await sees(page, "orders 12 errors");
  const groups = await textsOf(page, ".failures a");
  expect(groups.map((text) => text.replace(/First seen [^.]*(\.\d[^.]*)?\. /, " | ")).sort()).toEqual([
    "1 failedmailsHTTP 429 from the mailer | Fix the cause, then redrive them.",
    "2 failedmailsHTTP 401 from the mailer | Fix the cause, then redrive them.",
    expect.stringMatching(/^4 blockedtrials › welcome.* \| Fix the code or roll it back/),
    "4 failedinvoices › printNo PDF/A-3 font for invoice … | Fix the cause, then resume them.",
    "4 failedorders › ship403 from storage: bad key | Fix the cause, then restart them.",
  ]);
  expect(await accessibilityFaults(page)).toEqual([]);
  const colours = await page.$eval(".failures strong", (one) =>
    ["blocked", "retrying", "failed"].map(
      (state) => getComputedStyle(Object.assign(one, { className: state })).color,
    ),
  );
  expect(new Set(colours).size).toBe(3);
  await click(page, "orders");
  await sees(page, "cannot be resumed", ".actions");
  expect(await offered(page)).toEqual(["Delete all"]);
  await click(page, "Drains");
  await sees(page, "of blocked runs");

  deploy.isBroken = false;
  expect(await follow(page, "4 failedorders")).toEqual(["Restart all"]);
  for (const [group, verb] of [
    ["4 failedorders", "Restart"],
    ["4 failedinvoices", "Resume"],
    ["4 blocked", "Resume"],
  ]) {
    await follow(page, group);
    await click(page, `${verb} all`);
    await click(page, `${verb} 4 runs`);
    await sees(page, "4 of 4 runs");
    await click(page, "Close");
  }
  for (const [group, many] of [
    ["2 failedmails", "2 jobs"],
    ["1 failedmails", "1 job"],
  ]) {
    await follow(page, group);
    await click(page, "Redrive all found");
    await click(page, `Redrive ${many}`);
    await sees(page, `${many} of mails`);
  }
  await drainUntil(() => finished.length >= 15);
  expect(Object.values(Object.groupBy(finished.sort(), String)).map(({ length }) => length)).toEqual([
    4, 3, 4, 4,
  ]);
  await click(page, "Queues");
  await page.waitForFunction(
    () => !/Checking|failed job|blocked/.test(document.querySelector(".concerns")?.textContent ?? "Checking"),
  );
  expect([await textsOf(page, ".failures a"), faults]).toEqual([[], []]);
});
