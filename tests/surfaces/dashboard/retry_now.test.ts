// needs: browser, redis, nats
/** After an outage, one click on a phone runs the retries. The dashboard is a Worker's on the free plan. */
import { afterAll, expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { BROKERS, deploy, TOKEN } from "../../hosts/workers/drains_app.ts";
import { accessibilityFaults, openPage, startBrowser } from "../../support/browser.ts";
import { eventually } from "../../support/eventually.ts";
import { sized } from "../../support/sized.ts";
import { click, offered, sees } from "./reading.ts";

const COUNT = sized(150, 1_000);
const RUNS = sized(40, 100);
const many = (length, make) => Array.from({ length }, (_, n) => make(n));

const browser = await startBrowser();
afterAll(() => browser.close());

test.each(["Redis", "NATS"])(
  "on %s",
  async (kind) => {
    await using broker = await BROKERS[kind]();
    let isDown = true;
    const sent = [];
    const send = (what) => (isDown ? Promise.reject(new Error("Status 503")) : void sent.push(what));
    const options = { backoff: () => 3_600_000, concurrency: 50 };
    const mails = queue("mails").handle(({ body }) => send(body), options);
    const runs = queue("runs").workflow(async (run) => {
      if (run.body === "sleeps") await run.sleep("nap", "30m");
      await run.step("call", () => send(run.body));
    }, options);
    const jobs = createJobs({ broker: broker.broker, queues: [mails, runs], log() {} });
    await using _ = { [Symbol.asyncDispose]: () => jobs.close() };
    const settle = (work, delayed) =>
      eventually(
        () => jobs.drain({ budget: { maxWait: 0 } }).then(() => jobs.counts(work)),
        (counts) => counts.ready + counts.running === 0 && counts.delayed === delayed,
      );
    await jobs.enqueueMany(mails, [
      ...many(COUNT, (n) => ({ body: `mail ${n}` })),
      ...many(COUNT, () => ({ body: "later", delay: "2h" })),
    ]);
    await jobs.enqueueMany(runs, [
      ...many(RUNS, (n) => ({ body: `run ${n}` })),
      ...many(RUNS, () => ({ body: "sleeps" })),
    ]);
    await settle(mails, 2 * COUNT);
    await settle(runs, 2 * RUNS);
    isDown = false;

    await using app = await deploy(broker, { objects: {} });
    const url = new URL("/#/queues/mails/delayed", await app.workerd.url()).href;
    const { page, faults } = await openPage(browser, url, { width: 360, session: { "eddy-token": TOKEN } });
    await sees(page, "Status 503", "a.job");
    expect(await accessibilityFaults(page)).toEqual([]);
    await page.locator("a.job").click();
    await sees(page, "Run now", "button");
    // NATS cannot delete a job without a record.
    expect(await offered(page)).toEqual(kind === "NATS" ? ["Run now"] : ["Delete", "Run now"]);
    if (kind === "NATS") await sees(page, "if it was enqueued without an id");

    for (const [name, count] of Object.entries({ mails: COUNT, runs: RUNS })) {
      await page.goto(url.replace(/#.*/, "#/"));
      await page.locator(`.failures a[href*="${name}"]`).click();
      await click(page, "Retry now");
      await sees(page, "uses its next attempt", "dialog");
      await click(page, "Retry now");
      await sees(page, `${count.toLocaleString("en")} retrying jobs of ${name} are ready now`, ".notice");
    }
    expect(faults).toEqual([]);
    await page.close();
    const records = await app.workerd.records();
    if (process.env.VERBOSE) console.log(records.map(({ requests }) => requests).join(" "));
    expect(records.filter(({ refused, error }) => refused || error)).toEqual([]);

    await settle(mails, COUNT);
    await settle(runs, RUNS);
    expect(sent.sort()).toEqual(
      [...many(COUNT, (n) => `mail ${n}`), ...many(RUNS, (n) => `run ${n}`)].sort(),
    );
  },
  300_000,
);
