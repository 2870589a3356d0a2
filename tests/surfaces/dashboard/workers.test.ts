// needs: browser, redis
/** The dashboard in a real browser, with the templates in workerd on the free plan. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import type { Browser, Page } from "puppeteer-core";
import { startTemplate } from "../../hosts/workers/free_plan.ts";
import { accessibilityFaults, openPage, startBrowser } from "../../support/browser.ts";
import { type RedisOverHttp, startRedisOverHttp } from "../../support/gateway.ts";

let browser: Browser;
let redis: RedisOverHttp;
beforeAll(async () => {
  [browser, redis] = await Promise.all([startBrowser(), startRedisOverHttp()]);
}, 300_000);
afterAll(() => Promise.all([browser?.close(), redis?.stop()]));

type App = Awaited<ReturnType<typeof startTemplate>>;

const open = async ({ workerd }: App) =>
  openPage(browser, new URL("/dashboard/", await workerd.url()).href, { session: { "eddy-token": "test" } });

/** Points at the last minutes of the first chart, and adds up the jobs that its caption shows as done. */
async function doneInChart(page: Page) {
  const box = (await (await page.waitForSelector(".u-over"))!.boundingBox())!;
  let done = 0;
  for (let minute = 54; minute < 60; minute++) {
    await page.mouse.move(box.x + (box.width * (minute + 0.5)) / 60, box.y + box.height / 2);
    await page.evaluate(() => new Promise((drawn) => requestAnimationFrame(() => setTimeout(drawn))));
    const caption = await page.$eval("figcaption", (element) => element.textContent);
    done += Number(/done\s*(\d+)/.exec(caption)?.[1]);
  }
  return done;
}

test.each(["objects", "Redis"])("with %s, the charts show the work of earlier invocations", async (store) => {
  await using app = await startTemplate({
    queues: 2,
    ...(store === "Redis" && { redis: redis.gateway }),
  });
  for (const jobs of [1, 12, 7]) {
    await app.enqueue(Array(jobs).fill({ calls: 1 }));
    await app.finish();
  }
  const { page, faults } = await open(app);
  // Stops the charts from moving on under the pointer.
  await page.locator("button.live").click();
  expect(await doneInChart(page)).toBe(20);
  await page.locator("a.row").click();
  await page.waitForSelector(".charts");
  expect(await doneInChart(page)).toBe(20);
  expect(await accessibilityFaults(page)).toEqual([]);
  await page.locator("nav a[href$=drains]").click();
  await page.waitForSelector(".drains li");
  const jobs = await page.$$eval(".drains h2", (all) =>
    all.map((one) => Number.parseInt(one.textContent, 10)),
  );
  expect(jobs.reduce((sum, count) => sum + count)).toBe(20);
  expect(faults).toEqual([]);
  await page.close();
});

test("a poll of sizes and history is one script, and at most 7 Redis commands", async () => {
  await using app = await startTemplate({ redis: redis.gateway });
  await app.enqueue([{ calls: 0 }]);
  await app.finish();
  await redis.server.command("CONFIG", "RESETSTAT");
  await app.get("/v1/queues?minutes=60");
  const stats = String(await redis.server.command("INFO", "commandstats"));
  const calls = [...stats.matchAll(/cmdstat_(?!config)\S+?:calls=(\d+)/g)].map(([, count]) => Number(count));
  expect(stats).toMatch(/cmdstat_eval\w*:calls=1,/);
  expect(calls.reduce((sum, count) => sum + count)).toBeLessThanOrEqual(7);
});

test("a forgotten page stops polling, says so, and goes on with the next input", async () => {
  await using app = await startTemplate({});
  const { page } = await open(app);
  await page.waitForSelector("table");
  await page.evaluate(() => {
    const now = performance.now.bind(performance);
    performance.now = () => now() + 3_600_000;
  });
  await page.waitForSelector("::-p-text(Updates have stopped)");
  const polled: string[] = [];
  page.on("request", (request) => polled.push(request.url()));
  await Bun.sleep(3_000);
  expect(polled).toEqual([]);
  await Promise.all([
    page.waitForRequest((request) => request.url().includes("v1/queues")),
    page.mouse.move(9, 9),
  ]);
  await page.waitForSelector("::-p-text(Updates have stopped)", { hidden: true });
  await page.close();
});
