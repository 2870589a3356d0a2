// needs: browser, rabbitmq
/** RabbitMQ has no refs, so the dashboard redrives its jobs by id, and names no number for all of them. */
import { expect, test } from "bun:test";
import { PermanentError, queue } from "../../../runtimes/app/mod.ts";
import { openPage, startBrowser } from "../../support/browser.ts";
import { eventually } from "../../support/eventually.ts";
import { startRabbitMq } from "../../support/rabbitmq_server.ts";
import { click, sees } from "./reading.ts";
import { serve } from "./served.ts";
import { TOKEN } from "./tokens.ts";

test("a ticked job is redriven, and the others are deleted", async () => {
  const sent = [];
  let isDown = true;
  const mails = queue("mails").handle(({ id }) =>
    isDown ? Promise.reject(new PermanentError("No server")) : void sent.push(id),
  );
  await using stack = new AsyncDisposableStack();
  const rabbit = stack.adopt(await startRabbitMq(), (one) => one.stop());
  const served = stack.adopt(await serve({ queues: [mails], broker: rabbit.url }), (one) => one.stop());
  const browser = stack.adopt(await startBrowser(), (one) => one.close());
  const [, { id }] = await served.jobs.enqueueMany(mails, Array(3).fill({ body: {} }));
  const session = { "eddy-token": TOKEN };
  const { page } = await openPage(browser, `${served.url}#/queues/mails/dead`, { session });
  await sees(page, "Choose all 3");
  isDown = false;
  await page.locator(`input[aria-label='Choose ${id}']`).click();
  await click(page, "Redrive 1 job");
  await sees(page, "The others stay", "dialog");
  await click(page, "Redrive 1 job");
  await sees(page, "1 job of mails is ready again", ".notice");
  await click(page, "Delete all");
  await click(page, "Delete all failed jobs");
  await sees(page, "2 failed jobs of mails were deleted", ".notice");
  expect(
    await eventually(
      () => sent,
      ({ length }) => length > 0,
    ),
  ).toEqual([id]);
}, 300_000);
