/**
 * The results of a batch's jobs: each job's own from `job.ack`, or else the value that the handler returned.
 *
 * @module
 */
import type { Job } from "../define/job.ts";
import { writeResult } from "../define/result.ts";
import type { Outcome } from "../job/running/outcome.ts";

interface Member extends Pick<Job, "log"> {
  readonly storesResult: boolean;
  readonly ownOutcome: Outcome | undefined;
  readonly decision: Outcome | undefined;
}

interface Batch {
  readonly jobs: readonly Member[];
  readonly faults: readonly unknown[];
}

/** Outlives a drain, so that each cron does not warn again. */
const warnedQueues: WeakSet<object> = new WeakSet();

/** Returns the outcome for the argument of `job.ack`. It has a copy, as a handler may reuse its object. */
export function ownOutcome(job: Member, value: unknown): Outcome | undefined {
  if (!job.storesResult) return { kind: "returned", value };
  if (!(value instanceof Response))
    return { kind: "returned", value: JSON.parse(writeResult(job, value) ?? "null") };
  // `fetch(url).then(job.ack.bind(job))` passes a Response by accident, which must not fail a waiting run.
  job.log.warn("The argument of job.ack is ignored, because it is a Response. Pass plain data, or nothing");
  return undefined;
}

/** Warns once for each queue if several jobs store one array. Its items are probably meant for one job each. */
export function warnOfSharedArray(queue: object, { jobs, faults }: Batch, ended: Outcome): void {
  if (ended.kind !== "returned" || !Array.isArray(ended.value) || warnedQueues.has(queue)) return;
  const storing = jobs.filter(
    (job, index) => job.storesResult && !job.ownOutcome && !job.decision && !faults[index],
  );
  // `Promise.all(batch.map(send))` often returns an array without data.
  if (storing.length < 2 || ended.value.every((item) => item === undefined)) return;
  warnedQueues.add(queue);
  storing[0]?.log.warn(
    `The handler returned an array, and each of ${storing.length} jobs gets all of it as its result. ` +
      "To give each job its own result, call job.ack(result)",
  );
}
