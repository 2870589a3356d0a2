/**
 * Names the states of jobs and runs, in output and in flags.
 *
 * @module
 */

import type { JobState } from "../../../src/broker.ts";
import { statusOf } from "../../../src/job/status.ts";
import { measuredDuration } from "../../../src/util/duration_text.ts";
import type { RunDetails } from "../../../src/workflow/journal/details.ts";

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
