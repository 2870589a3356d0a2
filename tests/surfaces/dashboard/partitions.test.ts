// needs: browser
/** The dashboard of an app with partitions. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import type { Browser } from "puppeteer-core";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { createJobs, type DashboardOptions, type JobsOptions } from "../../../runtimes/app/mod.ts";
import { queue } from "../../../src/mod.ts";
import { accessibilityFaults, openPage, startBrowser } from "../../support/browser.ts";
import { click, sees, textsOf } from "./reading.ts";
import { READ_TOKEN, TOKEN } from "./tokens.ts";

process.env.EDDY_HTTP_READ_TOKEN = READ_TOKEN;

const emails = queue("emails");
const queues = [emails.handle(() => Promise.reject(new Error("No")), { maxAttempts: 1 })];
/** Returns a new function each time, because apps share the broker of one function. */
const memory = () => () => new MemoryBroker({ now: Date.now });
const place = (key: string) => key.split("/")[0];

let browser: Browser;
beforeAll(async () => {
  browser = await startBrowser();
}, 120_000);
afterAll(() => browser.close());

function serve(options: Omit<JobsOptions, "queues">, route: DashboardOptions) {
  const jobs = createJobs({ queues, ...options });
  const handle = jobs.dashboard(route);
  const paths: string[] = [];
  const server = Bun.serve({
    port: 0,
    hostname: "127.0.0.1",
    fetch(request) {
      paths.push(new URL(request.url).pathname);
      return handle(request);
    },
  });
  return {
    jobs,
    paths,
    url: server.url.origin + (route.basePath ?? ""),
    async [Symbol.asyncDispose]() {
      await server.stop(true);
      await jobs.close();
    },
  };
}

test("a reader signs in once, sees the sums, and opens the partition of a key", async () => {
  const route = { basePath: "/admin/jobs", token: TOKEN };
  await using app = serve({ partitions: { a: memory(), b: memory() }, place }, route);
  await app.jobs.for("a").enqueue(emails, {});
  await app.jobs.drain();
  for (const key of ["a", "b", "b"]) await app.jobs.for(key).enqueue(emails, {});
  await app.jobs.for("b").enqueue(emails, {}, { delay: 3_600_000 });
  const { page, faults } = await openPage(browser, app.url);
  const enter = async (text: string) => {
    await page.locator("input").fill(text);
    await page.keyboard.press("Enter");
  };
  await enter(READ_TOKEN);
  await sees(page, "Ready3Delayed1Running0Failed1", ".totals");
  expect(await textsOf(page, "tbody tr, .partitions [role=status]")).toEqual(["", "a1001", "b2100"]);
  expect(await accessibilityFaults(page)).toEqual([]);

  await enter("..");
  await sees(page, "A URL cannot hold this key");
  await enter("nowhere");
  await sees(page, "there is none");
  await enter("b/Zoë #1?");
  await sees(page, "Partition b", ".partition");
  await sees(page, "Read only");
  expect(page.url()).toBe(`${app.url}/partitions/b/`);
  expect(await accessibilityFaults(page)).toEqual([]);

  await click(page, "API");
  await page.locator("xpath/.//summary[code='/v1/queues']").click();
  await sees(page, `curl '${app.url}/partitions/b/v1/queues'`);
  expect(await page.title()).toBe("Partition b · Eddy");
  await click(page, "All partitions");
  await sees(page, "2 partitions", "h1");
  expect(faults.filter((fault) => !/status of 40[01]/.test(fault))).toEqual([]);
});

test("a partition that is down or slow is missing from the sums, and delays no other", async () => {
  const opened = Promise.withResolvers<void>();
  const slow = () => opened.promise.then(memory());
  // The very first use of an app needs all its partitions, so this one begins with one.
  const a = memory();
  await using first = serve({ partitions: { a } }, {});
  await first.jobs.for("a").enqueue(emails, {});
  const partitions = { a, down: undefined, slow };
  await using app = serve({ partitions, hashed: ["a"], place }, { authorize: () => true });
  using _ = { [Symbol.dispose]: opened.resolve };
  const { page } = await openPage(browser, app.url);
  await sees(page, "incomplete: they cover 1 of 3 partitions");
  await sees(page, "Partition down has no broker", "tbody .error");
  await sees(page, "slowNo answer yet", "tr");
  expect(await accessibilityFaults(page)).toEqual([]);
  await click(page, "slow");
  await sees(page, "Partition slow", ".partition");
  await click(page, "All partitions");
  await sees(page, "slowNo answer yet", "tr");
  opened.resolve();
  await sees(page, "incomplete: they cover 2 of 3 partitions");
  await app.jobs.for("a").enqueue(emails, {});
  await sees(page, "Ready2", ".totals");
  // The root was asked once for each visit.
  expect(app.paths.filter((path) => path === "/v1/queues")).toHaveLength(2);

  await click(page, "down");
  await sees(page, "Partition down", ".partition");
  await sees(page, "has no broker", ".problem");
  await page.goto(`${app.url}/partitions/nowhere/`);
  await sees(page, "Unknown partition", ".partition");
});

test("an app without partitions is not asked for any", async () => {
  await using app = serve({ broker: memory() }, { authorize: () => true });
  const { page, faults } = await openPage(browser, app.url);
  await sees(page, "The queue is fine");
  await click(page, "Drains");
  await sees(page, "Drains", "h1");
  expect(await textsOf(page, ".partition, title")).toEqual(["Eddy"]);
  expect([...faults, ...app.paths.filter((path) => path.includes("partitions"))]).toEqual([]);
});
