/**
 * Enqueues through a producer that may refuse bodies which the caller could not check, such as a remote one.
 *
 * @module
 */

import type { Enqueued } from "../broker.ts";
import { InvalidBodyError } from "../errors.ts";
import { RefusedJobsError } from "./taken_ids.ts";

/**
 * Sends the jobs, and returns the results of those that remain in `jobs`. Each one whose body is refused is
 * removed, and the rest is sent again. One whose id another key holds is removed too, or thrown without
 * `onTaken`. No two of the jobs may have the same id.
 */
export async function sendSkippingInvalid<Job>(
  jobs: Job[],
  send: (jobs: readonly Job[]) => Promise<readonly Enqueued[]>,
  onInvalid: (job: Job, reason: string) => void,
  onTaken?: (job: Job) => void,
): Promise<readonly Enqueued[]> {
  for (;;) {
    try {
      return await send(jobs);
    } catch (error) {
      if (error instanceof RefusedJobsError && onTaken) {
        for (const index of error.indexes.toReversed()) onTaken(jobs.splice(index, 1)[0] as Job);
        return error.others;
      }
      if (!(error instanceof InvalidBodyError)) throw error;
      const [job] = jobs.splice(error.index, 1);
      if (job === undefined) throw error;
      onInvalid(job, error.reason);
    }
  }
}
