/** Tests `drainInBackground` in a handler. A job's deadline shows which drain's time it has. */
import { expect, test } from "bun:test";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { until } from "../../support/until.ts";

const HOUR_MS = 3_600_000;

/** A chain of five jobs. Each enqueues the next into the other queue, and asks for a drain of an hour. */
function chain() {
  const deadlines = [];
  const next = async (job) => {
    deadlines.push(job.deadline);
    if (job.body === 4) return;
    await jobs.enqueue(queues[(job.body + 1) % 2], job.body + 1);
    jobs.drainInBackground({ maxTime: HOUR_MS });
  };
  const queues = ["even", "odd"].map((name) => queue(name).handle(next));
  const jobs = createJobs({ queues, broker: "memory:" });
  return { jobs, first: queues[0], deadlines, [Symbol.asyncDispose]: jobs.close };
}

test.each([
  ["drainInBackground", {}],
  ["drain", {}],
  ["drain", { queues: ["even"] }],
])("jobs do not extend the time of %s(%j)", async (method, options) => {
  await using app = chain();
  await app.jobs.enqueue(app.first, 0);
  await app.jobs[method]({ ...options, budget: { maxTime: "5m" } });
  await until("the chain's end", () => app.deadlines.length === 5);
  expect(Math.max(...app.deadlines) - app.deadlines[0]).toBeLessThan(HOUR_MS / 2);
});

test("an awaited drain runs the whole chain itself", async () => {
  await using app = chain();
  await app.jobs.enqueue(app.first, 0);
  expect(await app.jobs.drain()).toMatchObject({ acked: 5, left: 0 });
});

test("the maxJobs of createJobs holds for all partitions together, unless a drain has its own", async () => {
  const work = queue("work").handle(() => {});
  const clock = { now: Date.now, wallNow: Date.now };
  const partitions = { a: () => new MemoryBroker(clock), b: () => new MemoryBroker(clock) };
  const jobs = createJobs({ queues: [work], partitions, budget: { maxJobs: 3 }, log() {} });
  await using _ = { [Symbol.asyncDispose]: jobs.close };
  for (const partition of jobs.partitions) await partition.enqueueMany(work, Array(10).fill({ body: 0 }));
  expect(await jobs.drain()).toMatchObject({ acked: 3, stopped: "jobs" });
  expect(await jobs.drain({ budget: { maxJobs: 5 } })).toMatchObject({ acked: 5 });
});
