/**
 * The results of a batch's jobs: each job's own from `job.ack`, or else the value that the handler returned.
 *
 * @module
 */
import type { Outcome } from "../job/running/outcome.ts";
import type { ActiveCall } from "./active_call.ts";
import type { ActiveJob } from "./active_job.ts";

/** Outlives a drain, so that each cron does not warn again. */
const warnedQueues: WeakSet<object> = new WeakSet();

/** Returns the outcome with the job's own result, if it has one to store. */
export function ownOutcome(job: ActiveJob): Outcome | undefined {
  const value = job.ackResult;
  if (value === undefined || !job.storesResult) return undefined;
  if (!(value instanceof Response)) return { kind: "returned", value };
  // `fetch(url).then(job.ack.bind(job))` passes a Response by accident, which must not fail a waiting run.
  job.log.warn("The argument of job.ack is ignored, because it is a Response. Pass plain data, or nothing");
  return undefined;
}

/** Warns once for each queue if several jobs store one array. Its items are probably meant for one job each. */
export function warnOfSharedArray(queue: object, { jobs, faults }: ActiveCall, ended: Outcome): void {
  if (ended.kind !== "returned" || !Array.isArray(ended.value) || warnedQueues.has(queue)) return;
  const storing = jobs.filter(
    (job, index) => job.storesResult && job.ackResult === undefined && !job.decision && !faults[index],
  );
  // `Promise.all(batch.map(send))` often returns an array without data.
  if (storing.length < 2 || ended.value.every((item) => item === undefined)) return;
  warnedQueues.add(queue);
  storing[0]?.log.warn(
    `The handler returned an array, and each of ${storing.length} jobs gets all of it as its result. ` +
      "To give each job its own result, call job.ack(result)",
  );
}
