/**
 * Shortens the delays of jobs with `maxDelay`. Such a job has its deadline in a header, and takes over the
 * earlier deadline of the job that it replaces.
 *
 * @module
 */
import type { NewJob, PeekedJob } from "../broker.ts";
import { DEADLINE_HEADER } from "../define/checked.ts";
import { withHeader } from "../job/groups/headers.ts";

export function hasDeadline({ headers }: NewJob): boolean {
  return DEADLINE_HEADER in headers;
}

/** @param now Unix milliseconds. */
export function withinDeadline(job: NewJob, waiting: PeekedJob | undefined, now: number): NewJob {
  // A job that waits for its retry has run, which ended its burst.
  const deadline = Number(waiting?.attempts === 0 ? waiting.headers[DEADLINE_HEADER] : undefined);
  if (!(deadline < Number(job.headers[DEADLINE_HEADER]))) return job;
  const delayMs = Math.max(0, Math.min(job.delayMs, Math.floor(deadline - now)));
  // Each replacement joins the end of the ready jobs, so it would never get through a backlog.
  const priority = delayMs === 0 ? "high" : job.priority;
  return withHeader({ ...job, delayMs, priority }, DEADLINE_HEADER, String(deadline));
}
