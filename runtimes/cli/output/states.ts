/**
 * Names the states of jobs and runs, and what they wait for.
 *
 * @module
 */

import type { JobState } from "../../../src/broker.ts";
import { statusOf } from "../../../src/job/status.ts";
import type { JobDetails } from "../../../src/producer/single_jobs.ts";
import { measuredDuration } from "../../../src/util/duration_text.ts";
import type { RunDetails } from "../../../src/workflow/journal/details.ts";
import { shownMoment } from "./printable.ts";

/** Returns the broker's name for a value of `--state`. */
export function storedState(name: string): JobState {
  return (name === "running" ? "held" : name === "failed" ? "dead" : name) as JobState;
}

export function shownState(state: JobState): string {
  return statusOf({ state });
}

export function shownReason({ status, reason = "" }: RunDetails): string {
  return status === "failed" ? `cannot be resumed: ${reason}` : reason;
}

/**
 * Returns `2 of 5`, or `5 of 5 in 9s`. Undefined for a run, whose steps count their own, and for a job that
 * only waits.
 */
export function shownAttempts(
  job: Parameters<typeof statusOf>[0] & { readonly triedMs?: number | undefined },
  maxAttempts: number | undefined,
): string | undefined {
  if (job.run !== undefined || (job.attempts === 0 && job.waitingFor !== undefined)) return undefined;
  const span = job.triedMs === undefined ? "" : ` in ${measuredDuration(job.triedMs)}`;
  return `${job.attempts}${maxAttempts === undefined ? "" : ` of ${maxAttempts}`}${span}`;
}

/** Returns one text for each wait: `signal "clicked" until 2026-12-20T09:12:31.520Z`. */
export function shownWaits({ waitingFor = [] }: Pick<JobDetails, "waitingFor">): string[] {
  return waitingFor.map(({ kind, name, child, until, isMessage }) => {
    const job = child === undefined ? "" : ` (${shownJobRef(child)})`;
    return `${isMessage ? "message" : kind} "${name}"${job}${until === undefined ? "" : ` until ${shownMoment(until)}`}`;
  });
}

/** Returns a parent or a child as text: `job 42 of orders`. */
export function shownJobRef({ queue, id }: NonNullable<JobDetails["parent"]>): string {
  return `job ${id} of ${queue}`;
}

/** Returns when a job goes on by itself. The `dueAt` of a waiting job may be only its next routine check. */
export function continuesAt({
  waitingFor,
  dueAt,
}: Pick<JobDetails, "waitingFor" | "dueAt">): number | undefined {
  if (waitingFor === undefined) return dueAt;
  const ends = waitingFor.flatMap(({ until }) => until ?? []);
  return ends.length === 0 ? undefined : Math.min(...ends);
}
