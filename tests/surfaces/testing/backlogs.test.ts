// needs: slow
/** `testJobs` runs large backlogs to their end, and stops work that has none. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { testJobs } from "../../../runtimes/testing.ts";

setDefaultTimeout(120_000);

const ROWS = 20_000;
const many = (count, body) => Array(count).fill({ body });
const ENDLESS = "Does a job enqueue itself again?";

/** Runs these jobs in a queue with this handler. Returns how many jobs are done. */
async function doneOf(first, handle, options) {
  const rows = queue("rows");
  const jobs = createJobs({ queues: [rows.handle((job) => handle(job, rows), options)], log() {} });
  await using app = testJobs(jobs);
  await jobs.enqueueMany(rows, first);
  return (await app.run()).filter(({ state }) => state === "done").length;
}

test("rows that each enqueue a follow-up, claimed one by one", async () => {
  const handle = (job, rows) => job.body === "row" && job.enqueue(rows, "mail");
  expect(await doneOf(many(ROWS + 1, "row"), handle, { prefetch: 1 })).toBe(2 * (ROWS + 1));
});

test("a fan-out whose backlog grows before it shrinks", async () => {
  const widths = [30, 1_000, 2];
  const handle = (job, rows) => job.body < 3 && job.enqueueMany(rows, many(widths[job.body], job.body + 1));
  expect(await doneOf(many(1, 0), handle)).toBe(1 + 30 + 30_000 + 60_000);
});

test("pages that each wait for the rows of the last one", async () => {
  const handle = (job, rows) =>
    job.body > 0 && job.enqueueMany(rows, [...many(999, 0), { body: job.body - 1, priority: "low" }]);
  expect(await doneOf(many(1, 50), handle)).toBe(50_001);
});

test.each([
  ["at once", { backoff: () => 0 }],
  ["after a backoff", {}],
])("rows that are retried %s", async (_, options) => {
  const handle = (job) => job.attempt < 3 && job.retry();
  expect(await doneOf(many(ROWS, "row"), handle, options)).toBe(ROWS);
});

test("rows that each wait for a time of their own", async () => {
  const rows = Array.from({ length: 10_500 }, (_, n) => ({ body: n, delay: (n + 1) * 60_000 }));
  expect(await doneOf(rows, () => {})).toBe(rows.length);
});

test.each([
  ["alone", []],
  ["beside a large backlog", many(ROWS, "row")],
  ["beside many delayed jobs", Array(ROWS).fill({ body: "row", delay: "1h" })],
])("an endless chain is stopped, %s", async (_, others) => {
  const handle = (job, rows) => job.body === "link" && job.enqueue(rows, "link");
  await expect(doneOf([{ body: "link" }, ...others], handle)).rejects.toThrow(ENDLESS);
});

test("work that keeps doubling is stopped", async () => {
  const handle = (job, rows) => job.enqueueMany(rows, many(2, 0));
  await expect(doneOf(many(1, 0), handle)).rejects.toThrow(ENDLESS);
});

test("an endless chain of delayed jobs is stopped", async () => {
  const handle = (job, rows) => job.enqueue(rows, 0, { delay: "1h" });
  await expect(doneOf(many(1, 0), handle)).rejects.toThrow("use pass");
});
