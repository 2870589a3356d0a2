/** The option `schedules` as a list. */
import { expect, test } from "bun:test";
import { createJobs, cron, every, type JobsOptions, queue, schedules } from "../../../runtimes/app/mod.ts";
import { testJobs } from "../../../runtimes/testing/test_jobs.ts";
import { scratchJobs } from "./scratch.ts";

const { create } = scratchJobs();
const reports = queue<string>("reports").handle(() => {});
const daily = cron("daily", "0 3 * * *", reports, "day");
const hourly = every("hourly", "1h", reports, "hour");

test("each entry enqueues its jobs", async () => {
  const seen: string[] = [];
  const queues = [queue<string>("reports").handle((job) => void seen.push(job.body))];
  const jobs = createJobs({ queues, schedules: [daily, hourly] });
  await using app = testJobs(jobs, { now: new Date("2027-01-01T01:30Z") });
  await app.pass("2h");
  expect(seen.sort()).toEqual(["day", "hour", "hour"]);
});

test("a stored schedule follows its name, and not its place in the list", async () => {
  async function deploy(given: Parameters<typeof createJobs>[0]) {
    const jobs = create({ queues: [reports], ...given });
    await jobs.drain();
    return (await jobs.schedules.list(reports)).map((one) => [one.name, one.cron ?? one.every, one.paused]);
  }
  const old: JobsOptions = { queues: [reports], schedules: schedules(daily, hourly) };
  expect(old.schedules?.namesOf("reports")).toEqual(["daily", "hourly"]);
  await deploy(old);
  await create(old).schedules.pause(reports, "hourly");
  expect(await deploy({ schedules: [hourly, daily] })).toEqual([
    ["daily", "0 3 * * *", false],
    ["hourly", "1h", true],
  ]);
  expect(await deploy({ schedules: [{ ...hourly, every: "2h" }] })).toEqual([["hourly", "2h", true]]);
});

test("a list that cannot work is refused", () => {
  const queues = [reports];
  expect(() => createJobs({ queues, schedules: [] })).toThrow("it is empty. Write schedules()");
  expect(() => createJobs({ queues, schedules: [daily, daily] })).toThrow("is given twice");
  expect(() => createJobs({ schedules: [daily] })).toThrow("has a schedule, but no handler");
  // @ts-expect-error: no schedule
  expect(() => createJobs({ queues, schedules: [daily, null] })).toThrow("Invalid schedules[1] null");
});
