/**
 * The results of a batch's jobs. Only `job.ack(result)` gives a job one.
 *
 * @module
 */
import type { Job } from "../define/job.ts";
import { writeResult } from "../define/result.ts";
import type { Outcome } from "../job/running/outcome.ts";

interface Member extends Pick<Job, "log"> {
  readonly storesResult: boolean;
}

/** Returns the outcome for the argument of `job.ack`. It has a copy, as a handler may reuse its object. */
export function ownOutcome(job: Member, value: unknown): Outcome | undefined {
  if (!job.storesResult) return { kind: "returned", value };
  if (!(value instanceof Response))
    return { kind: "returned", value: JSON.parse(writeResult(job, value) ?? "null") };
  // `fetch(url).then(job.ack.bind(job))` passes a Response by accident, which must not fail a waiting run.
  job.log.warn("The argument of job.ack is ignored, because it is a Response. Pass plain data, or nothing");
  return undefined;
}
