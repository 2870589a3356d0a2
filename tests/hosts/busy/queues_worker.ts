/** An app whose queues come from its settings. Each has the name of a handler below, and its options. */
import { createJobs, queue } from "eddy/app";
import { callService, options, settings, workerOf } from "./inside.ts";

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** Waits and calls the service, as far as the body says so. It notices a timeout only afterwards. */
async function work({ queue, body, signal }) {
  if (body.sleepMs) await sleep(body.sleepMs);
  if ("name" in body) await callService(queue, body);
  signal.throwIfAborted();
}

let backlog = null;

/** Prints how long a backlog of `body.of` jobs took from its first start, and how many ran at once. */
async function timedWork(job) {
  backlog ??= { startedAt: Date.now(), left: job.body.of, running: 0, atOnce: 0 };
  backlog.atOnce = Math.max(backlog.atOnce, ++backlog.running);
  await work(job);
  backlog.running -= 1;
  if (--backlog.left > 0) return;
  console.log(`BACKLOG ${JSON.stringify({ ms: Date.now() - backlog.startedAt, atOnce: backlog.atOnce })}`);
  backlog = null;
}

/** Prints when each job ran, which takes no connection. */
async function printedWork(job) {
  const startedAt = Date.now();
  await work(job);
  console.log(`RAN ${JSON.stringify({ key: job.key, startedAt, endedAt: Date.now() })}`);
}

/** Makes one call, which names all jobs of the batch. */
function workOnBatch(batch) {
  const [{ queue, body, signal }] = batch;
  return work({ queue, signal, body: { ...body, name: batch.map((job) => job.body.name).join() } });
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

/** Calls 20 subscribers at once, with a client's timeout. */
function fanOut({ queue, body }) {
  const call = (_, n) =>
    callService(queue, { name: `${body.name}-${n}`, ms: 300 }, AbortSignal.timeout(3_000));
  return Promise.all(Array.from({ length: 20 }, call));
}

const HANDLERS = {
  fanOut: (one, given) => one.handle(fanOut, given),
  job: (one, given) => one.handle(work, given),
  timed: (one, given) => one.handle(timedWork, given),
  printed: (one, given) => one.handle(printedWork, given),
  printedBatch: (one, given) => one.handleBatch(([first]) => printedWork(first), given),
  usesJobs: (one, given) => one.handle(useJobs, given),
  step: (one, { timeout, ...given }) =>
    one.workflow((run) => run.step("call", () => callService(one.name, run.body), { timeout }), given),
  batch: (one, given) => one.handleBatch(workOnBatch, given),
};

export const jobs = createJobs({
  ...options,
  queues: Object.entries(settings.queues).map(([name, { handler = "job", ...given }]) =>
    HANDLERS[handler](queue(name), given),
  ),
});

export class EddyQueue extends jobs.QueueObject {}
export default workerOf(jobs);
