// needs: browser, redis, nats
/** A Worker's lists of jobs and of drains, in a real browser. */
import { afterAll, expect, test } from "bun:test";
import { BROKERS, TOKEN } from "../../hosts/workers/drains_app.ts";
import { deployObjects, jobsNamed, named } from "../../hosts/workers/own_objects_app.ts";
import { accessibilityFaults, openPage, startBrowser } from "../../support/browser.ts";
import { until } from "../../support/until.ts";
import { click, search, sees, textsOf } from "./reading.ts";

const browser = await startBrowser();
afterAll(() => browser.close());

const open = async ({ workerd }, hash, token = TOKEN) =>
  openPage(browser, new URL(`/${hash}`, await workerd.url()).href, {
    width: 360,
    session: { "eddy-token": token },
  });

test("on NATS and on a phone, jobs can be told apart, and no figure stands for a missing history", async () => {
  await using broker = await BROKERS.NATS();
  const settings = { objects: {}, vars: { EDDY_HTTP_READ_TOKEN: "reader" } };
  await using app = await deployObjects(broker, { mails: { maxAttempts: 1 } }, {}, settings);
  const texts = ["<img src=x onerror=alert(1)>", "שלום עולם \u202egpj.exe", "x".repeat(100_000)];
  await app.call(
    "enqueueMany",
    "mails",
    texts.map((to) => ({ body: { to, fails: true } })),
  );
  await app.finishByCrons("mails");

  const { page, faults } = await open(app, "");
  await sees(page, "The nats broker keeps no history, so there are no rates");
  expect(await textsOf(page, ".totals dt")).toEqual(["Ready", "Running", "Waiting or delayed", "Failed"]);
  // The problems arrive later, and would move the row from under the click.
  await sees(page, "Fix the cause");
  await page.locator("a.row").click();
  await sees(page, "<img", ".body-start");
  await sees(page, "The nats broker keeps no history");
  await click(page, "All 3 failed");
  await sees(page, "Choose all 3");
  expect((await textsOf(page, ".body-start")).sort()).toEqual([
    '{"to":"<img src=x onerror=alert(1)>","fails":true}',
    `{"to":"${"x".repeat(153)}…`,
    '{"to":"שלום עולם \\u{202e}gpj.exe","fails":true}',
  ]);
  const edges = await page.$$eval(".top nav a, .tabs [aria-current], .body-start", (all) =>
    all.map((one) => one.getBoundingClientRect().right),
  );
  expect(Math.max(...edges)).toBeLessThanOrEqual(await page.evaluate(() => document.body.clientWidth));
  expect(await accessibilityFaults(page)).toEqual([]);
  await search(page, "It failed");
  await sees(page, "<img", ".found .body-start");
  expect(faults).toEqual([]);
  await page.close();

  const reader = await open(app, "#/queues/mails/dead", "reader");
  await sees(reader.page, "It failed", "a.job");
  expect([await textsOf(reader.page, ".body-start"), reader.faults]).toEqual([[], []]);
  await reader.page.close();
}, 300_000);

test.each([
  ["a cron", {}, ["shared"]],
  ["objects", { EDDY_DRAINS: "EddyQueue" }, ["shared", "calls 0", "calls 1"]],
])(
  "with %s, the Drains page and the log have the same drains",
  async (_, bound, drainers) => {
    await using broker = await BROKERS.Redis();
    await using app = await deployObjects(
      broker,
      { mails: {}, calls: { concurrency: 4 } },
      { objects: { calls: 2 } },
      { objects: bound },
    );
    await app.call("enqueue", "mails", { name: "mail" });
    await app.fill("calls", jobsNamed(named("held", 6)), bound.EDDY_DRAINS ? 4 : 0);
    await app.finishByCrons("calls");
    const lines = () =>
      (app.logged.join("").match(/\{[^{]*"Drained".*?\}/g) ?? []).map((line) => JSON.parse(line));
    await until("all drains are logged", () => lines().reduce((sum, { jobs }) => sum + jobs, 0) === 7);
    const objects = lines().map(({ queue, object }) => (queue ? `${queue} ${object}` : "shared"));
    expect(new Set(objects)).toEqual(new Set(drainers));

    const { page, faults } = await open(app, "#/drains");
    await page.locator("summary").click();
    await sees(page, "A retry counts again");
    const rows = (await textsOf(page, ".drains h2")).map((text) => Number.parseInt(text, 10));
    expect(rows.filter(Boolean).sort()).toEqual(
      lines()
        .map(({ jobs }) => jobs)
        .filter(Boolean)
        .sort(),
    );
    expect([await accessibilityFaults(page), faults]).toEqual([[], []]);
    await page.close();
  },
  300_000,
);
