import { expect, test } from "bun:test";
import { createJobs, every, queue } from "../../../runtimes/app/mod.ts";
import { testJobs } from "../../../runtimes/testing.ts";
import { memoryHarness } from "../../brokers/conformance/harnesses.ts";
import { testSchedules } from "./run.ts";

testSchedules(memoryHarness);

test("an occurrence holds its id, so no second job is enqueued for its time", async () => {
  const reports = queue("reports").handle(() => {});
  const jobs = createJobs({ queues: [reports], schedules: [every("often", "1m", reports, null)] });
  const [{ id }] = await testJobs(jobs).pass("1m");
  expect(await jobs.enqueue(reports, null, { id })).toMatchObject({ duplicate: true });
});
