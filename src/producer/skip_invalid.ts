/**
 * Enqueues through a producer that may refuse bodies which the caller could not check, such as a remote one.
 *
 * @module
 */
import type { Enqueued } from "../broker.ts";
import { InvalidBodyError } from "../errors.ts";

/** Sends the jobs. Each one whose body is refused is removed from `jobs`, and the rest is sent again. */
export async function sendSkippingInvalid<Job>(
  jobs: Job[],
  send: (jobs: readonly Job[]) => Promise<readonly Enqueued[]>,
  onInvalid: (job: Job, reason: string) => void,
): Promise<readonly Enqueued[]> {
  for (;;) {
    try {
      return await send(jobs);
    } catch (error) {
      if (!(error instanceof InvalidBodyError)) throw error;
      const [job] = jobs.splice(error.index, 1);
      if (job === undefined) throw error;
      onInvalid(job, error.reason);
    }
  }
}
