// needs: browser
/** The dashboard shows how far a group has got, and which jobs belong to it. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { jobFor } from "../../../runtimes/app/mod.ts";
import { startBrowser } from "../../support/browser.ts";
import { many, operate } from "./operator.ts";
import { sees, textsOf } from "./reading.ts";

setDefaultTimeout(300_000);
const browser = await startBrowser();
afterAll(() => browser.close());

test("a queue, a member and a final job show their group, until it has ended", async () => {
  await using app = await operate(browser, "SQLite");
  const id = "März <b>7</b>";
  const members = many(20, (n) => ({ body: { name: "row", error: n === 0 && "unreadable" } }));
  const whenDone = jobFor(app.mails, { name: "summary" }, { id: "summary" });
  const [failed] = await app.jobs.enqueueMany(app.mails, members, { id, whenDone });
  await app.settle();

  const queue = await app.open("queues/mails");
  const member = await app.open(`queues/mails/jobs/${failed.id}`);
  const final = await app.open("queues/mails/jobs/summary");
  for (const page of [queue, member, final]) {
    await sees(page, "19 of 20 members done, 1 failed", ".groups");
    await sees(page, "waits until you redrive 1 failed member", ".groups");
    expect(await textsOf(page, ".groups code")).toContain(id);
  }
  await sees(member, "Member of group", ".groups");
  await sees(member, "Final job: mails summary", ".groups");
  await sees(final, "Waits for group", ".groups");

  await app.jobs.cancelGroup(app.mails, id);
  await sees(member, "The group has ended", ".groups");
  await queue.waitForSelector(".groups", { hidden: true });
});
