/** `onFailure: false` leaves the app's `onFailure` out. */
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { testJobs } from "../../../runtimes/testing.ts";

const fail = () => Promise.reject(new Error("no"));
const KINDS = {
  handle: (name, options) => queue(name).handle(fail, options),
  handleBatch: (name, options) => queue(name).handleBatch(fail, options),
  workflow: (name, options) => queue(name).workflow((run) => run.step("fail", fail), options),
};

test.each(Object.keys(KINDS))("%s sends no alert, and other queues still do", async (kind) => {
  const alerted = [];
  const alerts = queue("alerts").handle((job) => void alerted.push(job.body.queue));
  const quiet = KINDS[kind]("quiet", { maxAttempts: 1, onFailure: false });
  const loud = KINDS[kind]("loud", { maxAttempts: 1 });
  const jobs = createJobs({ queues: [quiet, loud, alerts], onFailure: alerts, log() {} });
  await using app = testJobs(jobs);
  for (const one of [quiet, loud]) await jobs.enqueue(one, 1);
  await app.run();
  expect(alerted).toEqual(["loud"]);
  expect(await jobs.counts(quiet)).toMatchObject({ failed: 1 });
});

test("true is refused", () => {
  const queues = [queue("rows").handle(fail, { onFailure: true })];
  expect(() => createJobs({ queues }).worker()).toThrow("with JSON bodies, or false");
});
