/**
 * Warns of a job that escapes its queue's `limits.perKey`. The worker does that, because a producer need not
 * know the handler.
 *
 * @module
 */
import type { Job } from "../define/job.ts";

const MISSING_KEY =
  "The job has no key, so limits.perKey neither limits nor orders it. Enqueue it with a key. If it needs none, give the handler keyOptional: true";

/** Outlives a drain, so that each cron does not warn again. */
const warnedQueues: WeakSet<object> = new WeakSet();

/** Warns once for each queue. */
export function warnOfMissingKey(queue: object, jobs: readonly Pick<Job, "key" | "log">[]): void {
  const keyless = jobs.find(({ key }) => key === undefined);
  if (keyless === undefined || warnedQueues.has(queue)) return;
  warnedQueues.add(queue);
  keyless.log.warn(MISSING_KEY);
}
