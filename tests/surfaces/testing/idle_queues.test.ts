import { expect, test } from "bun:test";
import { createJobs, every, queue } from "../../../runtimes/app/mod.ts";
import { testJobs } from "../../../runtimes/testing.ts";

test("passing time claims nothing from idle queues, and still runs their jobs", async () => {
  const claims = [];
  const mails = queue("mails").handle(() => {});
  const ticks = queue("ticks").handle(
    (job) => job.id.includes("T00:50") && job.enqueue(mails, null, { delay: "90s" }),
  );
  const on = (event) => event.type === "claimed" && claims.push(event.queue);
  const queues = [ticks, mails, queue("idle").handle(() => {})];
  await using app = testJobs(createJobs({ queues, schedules: [every("tick", "1m", ticks, null)], on }), {
    now: new Date("2030-01-10T00:00:30Z"),
  });
  await app.pass("1s");
  claims.length = 0;
  const ended = Object.groupBy(await app.pass("1h"), ({ queue }) => queue);
  expect(ended.ticks).toHaveLength(60);
  expect(ended.mails).toHaveLength(1);
  expect(claims.filter((name) => name === "ticks").length).toBeGreaterThanOrEqual(60);
  expect(claims).not.toContain("idle");
});
