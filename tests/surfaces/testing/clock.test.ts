/** The clock of `testJobs`. */
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { testJobs } from "../../../runtimes/testing.ts";

const now = new Date("2030-01-10");
const hoursOn = (app) => Math.round((app.now() - now.getTime()) / 3_600_000);

test("a test and its handlers read the time that has passed", async () => {
  const hours = [];
  const mails = queue("mails").handle(() => void hours.push(hoursOn(app)));
  const jobs = createJobs({ queues: [mails] });
  await using app = testJobs(jobs, { now });
  for (const delay of ["2h", "9h"]) await jobs.enqueue(mails, null, { delay });
  await app.pass("5h");
  expect([hours, hoursOn(app)]).toEqual([[2], 5]);
  await app.run();
  expect([hours, hoursOn(app)]).toEqual([[2, 9], 9]);
});

test("a batch's wait is ignored", async () => {
  const batches = [];
  const rows = queue("rows").handleBatch((batch) => void batches.push(batch.length), { wait: "10s" });
  const jobs = createJobs({ queues: [rows] });
  await using app = testJobs(jobs, { now });
  await jobs.enqueue(rows, null);
  await app.pass(0);
  await jobs.enqueue(rows, null);
  await app.run();
  expect(batches).toEqual([1, 1]);
});
