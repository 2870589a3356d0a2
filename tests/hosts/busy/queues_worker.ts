/** An app whose queues come from its settings. Each has the name of a handler below, and its options. */
import { createJobs, queue } from "eddy/app";
import { callService, options, settings, workerOf } from "./inside.ts";

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** Waits and calls the service, as far as the body says so. It ignores `job.signal`. */
async function work({ queue, body }) {
  if (body.sleepMs) await sleep(body.sleepMs);
  if ("name" in body) await callService(queue, body);
}

/** Makes five requests that the service holds, and uses `jobs` meanwhile. */
async function useJobs(job) {
  const held = [1, 2, 3, 4, 5].map((name) => callService(job.queue, { name, held: true }));
  await sleep(100);
  const to = queue("later");
  await jobs.enqueue(to, {}, { id: "one", delay: "1h" });
  await jobs.enqueueMany(to, [{ body: {}, delay: "1h" }]);
  const { state } = await jobs.find(to, "one");
  await jobs.counts(to);
  console.log(`Found ${state}, cancelled ${await jobs.cancel(to, "one")}`);
  await Promise.all(held);
}

const HANDLERS = {
  job: (one, given) => one.handle(work, given),
  usesJobs: (one, given) => one.handle(useJobs, given),
  step: (one, { timeout, ...given }) =>
    one.workflow((run) => run.step("call", () => callService(one.name, run.body), { timeout }), given),
  /** Makes one call, which names all jobs of the batch. */
  batch: (one, given) =>
    one.handleBatch(
      (batch) => callService(one.name, { ...batch[0].body, name: batch.map(({ body }) => body.name).join() }),
      given,
    ),
};

export const jobs = createJobs({
  ...options,
  queues: Object.entries(settings.queues).map(([name, { handler = "job", ...given }]) =>
    HANDLERS[handler](queue(name), given),
  ),
});

export class EddyQueue extends jobs.QueueObject {}
export default workerOf(jobs);
