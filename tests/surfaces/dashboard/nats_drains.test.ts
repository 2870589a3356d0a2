// needs: browser, nats
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { openPage, startBrowser } from "../../support/browser.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { click, sees, textsOf } from "./reading.ts";

const nats = natsForFile();

test("the Drains page says that NATS keeps no history, and too high a limit for each key is refused by name", async () => {
  await using stack = new AsyncDisposableStack();
  const app = createJobs({ queues: [queue("mails").handle(() => {})], broker: nats.server.url });
  stack.defer(() => app.close());
  await app.drain();
  const server = Bun.serve({
    port: 0,
    hostname: "127.0.0.1",
    fetch: app.dashboard({ authorize: () => true }),
  });
  stack.defer(() => server.stop(true));
  const browser = stack.adopt(await startBrowser(), (one) => one.close());
  const { page, faults } = await openPage(browser, server.url.origin);
  await sees(page, "The queue is fine");
  await click(page, "Drains");
  await sees(page, "The nats broker keeps no history");
  expect([(await textsOf(page, ".empty")).length, faults]).toEqual([1, []]);
  await click(page, "Queues");
  await click(page, "mails");
  await click(page, "Limits");
  await page.waitForSelector("dialog input");
  expect(await page.$$eval("dialog input", (all) => all.map(({ name }) => name))).toEqual([
    "running",
    "jobs",
    "key-running",
    "key-jobs",
    "ordered",
  ]);
  await page.type("dialog input[name=key-running]", "101");
  await click(page, "Set limits");
  await sees(page, "perKey.running is 101");
}, 180_000);
