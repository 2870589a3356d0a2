// needs: nothing
/** Every runtime checks the options for the objects of `EDDY_DRAINS`, and only Workers use them. */
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";

test.each([
  [{ objects: { cals: 2 } }, /objects\.cals.*no such queue.*Use one of calls/],
  [{ objects: { calls: 5 } }, /objects\.calls 5.*concurrency, which is 4/],
  [{ objects: { calls: 0 } }, /objects\.calls 0.*1 or more/],
  [{ objects: { calls: 1.5 } }, /objects\.calls 1\.5.*whole number/],
  [{ objects: 3 }, /objects 3.*by queue name/],
  [{ locationHint: "europe" }, /locationHint.*"weur"/],
])("%j is refused", (options, message) => {
  const calls = queue("calls").handle(() => {}, { concurrency: 4 });
  expect(() => createJobs({ queues: [calls], ...options })).toThrow(message);
});

test("a process keeps the whole concurrency, and logs nothing", async () => {
  const [logged, allRun] = [[], Promise.withResolvers()];
  let running = 0;
  const calls = queue("calls").handle(() => (++running === 4 ? allRun.resolve() : allRun.promise), {
    concurrency: 4,
  });
  const log = (...line) => logged.push(line);
  const jobs = createJobs({
    queues: [calls],
    broker: "memory:",
    objects: { calls: 4 },
    locationHint: "weur",
    log,
  });
  await jobs.enqueueMany(calls, Array(4).fill({ body: null }));
  expect([(await jobs.drain()).acked, logged]).toEqual([4, []]);
  await jobs.close();
});
