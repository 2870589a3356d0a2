/** Tests `drainInBackground` in a handler. A job's deadline shows which drain's time it has. */
import { expect, test } from "bun:test";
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
