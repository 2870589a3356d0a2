/** A schedule that is stored as a job, and that a worker claims. */
import { expect, test } from "bun:test";
import { job, put, takeDue } from "../../../adapters/conformance/steps.ts";
import { wrapQueue } from "../../../adapters/kit/wrap_queue.ts";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { createJobs, queue, schedules } from "../../../runtimes/app/mod.ts";
import { DAY_MS, SETTINGS } from "./case_queue.ts";

async function storeSchedule(broker, now, delayMs) {
  const stored = broker.queue("reports", SETTINGS);
  await stored.open();
  const schedule = {
    name: "daily",
    every: "1d",
    missed: "once",
    at: now + DAY_MS,
    version: "1",
    priority: "normal",
  };
  const headers = { "eddy-schedule": JSON.stringify(schedule) };
  await put(stored, job("schedule:daily", { body: "1", headers, delayMs }));
  return stored;
}

test("one that comes due during the search gets its record when it is claimed", async () => {
  let now = Date.now();
  const broker = new MemoryBroker({ now: () => now, wallNow: () => now });
  await storeSchedule(broker, now, 1_000);

  // The job is counted as delayed, and is ready when the search lists the delayed jobs.
  const queueOf = broker.queue.bind(broker);
  broker.queue = (...args) =>
    wrapQueue(queueOf(...args), (inner) => ({
      peek(...peeked) {
        now += 1_000;
        return inner.peek(...peeked);
      },
    }));
  const reports = queue("reports").handle(() => {});
  const jobs = createJobs({ broker: () => broker, queues: [reports], schedules: schedules(), log() {} });
  expect(await jobs.schedules.list(reports)).toEqual([]);
  await jobs.drain({ budget: { maxWait: 0 } });
  expect(await jobs.schedules.list(reports)).toMatchObject([{ name: "daily" }]);
  expect(await jobs.counts(reports)).toMatchObject({ ready: 0, delayed: 0 });
  await jobs.close();
});

test("one that was claimed before waits, if the app has no schedules", async () => {
  let now = Date.now();
  const broker = new MemoryBroker({ now: () => now, wallNow: () => now });
  expect(await takeDue(await storeSchedule(broker, now, 0), 1)).toHaveLength(1);
  now += 2 * SETTINGS.leaseMs;

  const ran = [];
  const reports = queue("reports").handle(({ id }) => void ran.push(id));
  const jobs = createJobs({ broker: () => broker, queues: [reports], log() {} });
  await jobs.drain({ budget: { maxWait: 0 } });
  expect(ran).toEqual([]);
  expect(await jobs.counts(reports)).toMatchObject({ ready: 0, delayed: 1, failed: 0 });
  await jobs.close();
});
