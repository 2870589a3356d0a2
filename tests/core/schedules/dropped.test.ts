/** A late worker logs the occurrences that get no job. */
import { afterAll, expect, setSystemTime, test } from "bun:test";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { createJobs, every, queue } from "../../../runtimes/app/mod.ts";

const NOON = Date.UTC(2027, 2, 1, 12);
afterAll(() => setSystemTime());

test.each([
  ["20s", { overlap: "skip" }, 30, 1, undefined],
  ["20s", { overlap: "skip" }, 65, 1, 45],
  ["20s", {}, 65, 3, undefined],
  ["20s", {}, 110, 1, 90],
  ["20s", { missed: "all" }, 110, 5, undefined],
  ["1h", {}, 3_900, 1, undefined],
  ["1h", { missed: "skip" }, 3_900, 0, 300],
] as const)("every %s with %j, drained after %d s", async (interval, options, seconds, count, late) => {
  setSystemTime(NOON);
  const broker = new MemoryBroker({ now: () => Date.now() });
  const warnings: unknown[] = [];
  const work = queue("work").handle(() => {});
  const jobs = createJobs({
    broker: () => broker,
    queues: [work],
    schedules: [every("sync", interval, work, null, options)],
    log: (level, message, fields) => void (level === "warn" && warnings.push([message, fields])),
  });
  const drain = () => jobs.drain({ budget: { maxWait: 0 } });
  await drain();
  setSystemTime(NOON + seconds * 1_000);
  expect((await drain()).acked).toBe(count);
  await drain();
  const line = [expect.stringContaining(`is ${late} s late`), { queue: "work", schedule: "sync" }];
  expect(warnings).toEqual(late === undefined ? [] : [line]);
});

test("after a pause of the queue, the warning names the pause as a cause", async () => {
  setSystemTime(NOON);
  const broker = new MemoryBroker({ now: () => Date.now() });
  const warnings: string[] = [];
  const work = queue("work").handle(() => {});
  const jobs = createJobs({
    broker: () => broker,
    queues: [work],
    schedules: [every("sync", "1m", work, null)],
    log: (level, message) => void (level === "warn" && warnings.push(message)),
  });
  const drain = () => jobs.drain({ budget: { maxWait: 0 } });
  await drain();
  await jobs.pauseQueue(work);
  setSystemTime(NOON + 600_000);
  await drain();
  await jobs.resumeQueue(work);
  await drain();
  expect(warnings).toEqual([
    expect.stringMatching(/^Dropped occurrences.*expected after a pause of its queue/),
  ]);
});
