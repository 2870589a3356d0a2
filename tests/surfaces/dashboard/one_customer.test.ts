// needs: browser, redis, nats
/** Two customers' receivers are down, and one returns. The dashboard is a Worker's on the free plan. */
import { afterAll, describe, expect, test } from "bun:test";
import { createJobs, PermanentError, queue } from "../../../runtimes/app/mod.ts";
import { BROKERS, deploy, TOKEN } from "../../hosts/workers/drains_app.ts";
import { accessibilityFaults, openPage, startBrowser } from "../../support/browser.ts";
import { eventually } from "../../support/eventually.ts";
import { sized } from "../../support/sized.ts";
import { click, search, sees } from "./reading.ts";

/** The jobs of each customer. They fill a list, and take several invocations. */
const COUNT = sized(60, 500);
const many = (length, make) => Array.from({ length }, (_, n) => make(n));

const browser = await startBrowser();
afterAll(() => browser.close());

/** Returns an app whose jobs all fail, and its dashboard. Those of `acme-eu` are due first. */
async function outage(kind, errorOf) {
  const stack = new AsyncDisposableStack();
  const broker = stack.use(await BROKERS[kind]());
  const calls = [];
  const send = ({ key, n, isHopeless }) => {
    calls.push(key);
    throw new (isHopeless ? PermanentError : Error)(errorOf(key, n));
  };
  let backoffMs = 3_600_000;
  const options = { backoff: () => backoffMs, concurrency: 50 };
  const mails = queue("mails").handle(({ body }) => send(body), options);
  const runs = queue("runs").workflow((run) => run.step("call", () => send(run.body)), options);
  const jobs = createJobs({ broker: broker.broker, queues: [mails, runs], log() {} });
  stack.defer(() => jobs.close());
  const settle = (work) =>
    eventually(
      () => jobs.drain({ budget: { maxWait: 0 } }).then(() => jobs.counts(work)),
      ({ ready, running }) => ready + running === 0,
    );
  const app = stack.use(await deploy(broker, { objects: {} }));
  const url = new URL("/", await app.workerd.url()).href;
  return {
    jobs,
    mails,
    runs,
    async fail(work, count, more = {}) {
      for (const key of ["acme-eu", "acme"]) {
        await jobs.enqueueMany(
          work,
          many(count, (n) => ({ key, body: { key, n, ...more } })),
        );
        await settle(work);
        backoffMs += 3_600_000;
      }
      calls.length = 0;
    },
    /** Returns the key of each job that was ready. */
    async attempts(work) {
      await settle(work);
      expect((await app.workerd.records()).filter(({ refused, error }) => refused || error)).toEqual([]);
      return calls.splice(0);
    },
    async open(width) {
      const opened = await openPage(browser, url, { width, session: { "eddy-token": TOKEN } });
      stack.defer(() => opened.page.close());
      return opened;
    },
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  };
}

/** Takes two clicks. */
async function retryNow(page, about, count) {
  await click(page, "Retry now");
  await sees(page, about, "dialog");
  await click(page, "Retry now");
  await sees(page, `${count} retrying jobs of`, ".notice");
}

const follow = (page, href) => page.locator(`main a[href$="${href}"]`).click();

describe.each(["Redis", "NATS"])("on %s", (kind) => {
  test("one search or four clicks retry one customer, although the errors name none", async () => {
    await using app = await outage(kind, (_, n) => `Order ${n} returned 503`);
    await app.fail(app.mails, COUNT);
    const { page, faults } = await app.open(360);

    await search(page, "acme");
    await follow(page, "key=acme");
    await sees(page, "Only jobs with the key “acme”");
    await sees(page, "Order", "a.job");
    expect(await accessibilityFaults(page)).toEqual([]);
    await retryNow(page, "with the key “acme”", COUNT);
    expect(await app.attempts(app.mails)).toEqual(Array(COUNT).fill("acme"));

    await click(page, "Queues");
    await click(page, `${(2 * COUNT).toLocaleString("en")} retrying`);
    await sees(page, "Only key");
    expect(await accessibilityFaults(page)).toEqual([]);
    await follow(page, "key=acme");
    await sees(page, "Only jobs with the key “acme” and the error");
    await retryNow(page, "with the key “acme” and the error", COUNT);
    expect(await app.attempts(app.mails)).toEqual(Array(COUNT).fill("acme"));

    await click(page, "Show all");
    await page.waitForSelector("::-p-text(Only jobs with)", { hidden: true });
    await page.type("main input[type=search]", "returned 503");
    await sees(page, "Only key acme-eu");
    await retryNow(page, "with “returned 503” in its id, key or error", (2 * COUNT).toLocaleString("en"));
    expect(faults).toEqual([]);
  }, 300_000);

  test("a group leads to its own jobs or runs, although another group's error contains its text", async () => {
    await using app = await outage(kind, (key, n) => `Order ${n} did not reach ${key}`);
    await app.fail(app.mails, 3);
    await app.fail(app.mails, 2, { isHopeless: true });
    await app.fail(app.runs, 4);
    const { page, faults } = await app.open(1280);
    const group = async (name) => {
      await click(page, "Queues");
      await click(page, "1 more");
      await click(page, `${name}Order … did not reach acmeFirst`);
    };

    await group("3 retryingmails");
    await retryNow(page, "with the error “Order … did not reach acme”", 3);
    expect(await app.attempts(app.mails)).toEqual(Array(3).fill("acme"));

    await group("4 retryingruns › call");
    await retryNow(page, "with the step “call” and the error “Order … did not reach acme”", 4);
    expect(await app.attempts(app.runs)).toEqual(Array(4).fill("acme"));
    await group("4 retryingruns › call");
    await follow(page, "key=acme");
    await page.waitForFunction(() => document.querySelector("input[name=Key]").value === "acme");
    await retryNow(page, "with the key “acme” and the step “call”", 4);
    expect(await app.attempts(app.runs)).toEqual(Array(4).fill("acme"));

    await group("2 failedmailsPermanentError: ");
    await click(page, "Redrive all found");
    await click(page, "Redrive 2 jobs");
    await sees(page, "2 jobs of mails are ready again");
    expect(await app.attempts(app.mails)).toEqual(["acme", "acme"]);
    expect(faults).toEqual([]);
  }, 300_000);
});

test("a key narrows a group or a search, and a question says that it covers several keys", async () => {
  await using app = await outage("Redis", (_, n) => (n < 3 ? "Receiver is down" : "Payload refused"));
  await app.fail(app.mails, 5);
  const { page, faults } = await app.open(1280);
  await click(page, "6 retrying");
  await follow(page, "key=acme");
  await sees(page, "Only jobs with the key “acme” and the error “Receiver is down”");
  await retryNow(page, "with the key “acme” and the error", 3);
  expect(await app.attempts(app.mails)).toEqual(Array(3).fill("acme"));

  await click(page, "Show all");
  await page.waitForSelector("::-p-text(Only jobs with)", { hidden: true });
  await page.type("main input[type=search]", "refused");
  await sees(page, "Only key acme-eu");
  await click(page, "Delete all found");
  await sees(page, "with “refused”, of 2 different keys,", "dialog");
  await page.keyboard.press("Escape");
  await follow(page, "key=acme-eu");
  await sees(page, "Only jobs with “refused” and the key “acme-eu”");
  await retryNow(page, "the key “acme-eu”", 2);
  expect([await app.attempts(app.mails), faults]).toEqual([["acme-eu", "acme-eu"], []]);
}, 300_000);

test.each([360, 1280])(
  "at %d pixels, no button that deletes ever stands where a harmless one does",
  async (width) => {
    await using app = await outage("Redis", () => "Status 503");
    await app.fail(app.mails, 1);
    await app.fail(app.mails, 1, { isHopeless: true });
    await app.jobs.enqueue(app.mails, {}, { key: "acme" });
    const { page } = await app.open(width);
    // Notes each place that a button has had, also while a list is loading.
    await page.evaluate(() => {
      globalThis.places = [];
      new MutationObserver(() => {
        for (const one of document.querySelectorAll(".head .actions button")) {
          const { left, right } = one.getBoundingClientRect();
          globalThis.places.push({ text: one.textContent.trim(), left, right });
        }
      }).observe(document.body, { childList: true, subtree: true, characterData: true });
    });
    for (const [tab, shown] of Object.entries({ ready: "{}", delayed: "retrying", dead: "Choose all" }))
      for (const query of ["", "?search=acme", "?key=acme"]) {
        await page.evaluate((hash) => location.assign(hash), `#/queues/mails/${tab}${query}`);
        await sees(page, shown, "main section");
        await page.waitForFunction(
          (text) => document.querySelector(".head .actions button")?.textContent.trim() === text,
          {},
          query ? "Delete all found" : "Delete all",
        );
      }
    const places = await page.evaluate(() => globalThis.places);
    const { deleting, harmless } = Object.groupBy(places, ({ text }) =>
      text.startsWith("Delete") ? "deleting" : "harmless",
    );
    expect(new Set(harmless.map(({ text }) => text))).toEqual(
      new Set(["Retry now", "Redrive all", "Redrive all found"]),
    );
    expect(Math.max(...deleting.map(({ right }) => right))).toBeLessThan(
      Math.min(...harmless.map(({ left }) => left)),
    );
  },
  300_000,
);

test("both searches say if they have read only a part of the errors", async () => {
  await using app = await outage("Redis", () => "Status 503");
  await app.fail(app.mails, 1);
  for (let n = 0; n < 10; n++)
    await app.jobs.enqueueMany(app.mails, Array(1_000).fill({ body: {}, delay: "1 day" }));
  const { page, faults } = await app.open(1280);
  await search(page, "status 503");
  await sees(page, "Found 2 jobs");
  await sees(page, "Not searched: The errors behind the first 10,000 waiting or delayed jobs of mails");
  await click(page, "Show all 2 in mails");
  await sees(page, "Only the errors of the first 10,000 jobs were searched");
  await retryNow(page, "with “status 503”", 2);
  expect([(await app.attempts(app.mails)).sort(), faults]).toEqual([["acme", "acme-eu"], []]);
}, 300_000);
