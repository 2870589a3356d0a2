/**
 * The pauses between the drains of an object. Pure.
 *
 * @module
 */

import { doubledMs, jittered } from "../../../../src/util/jitter.ts";
import type { DrainReport } from "../../../../src/worker/drain/drain.ts";

const RETRY_MS = { first: 1_000, longest: 60_000 } as const;

/**
 * Returns the pause before a drain is tried again, in milliseconds. It doubles with each earlier retry, and is
 * up to a quarter shorter at random, so that objects do not retry in step.
 */
export function retryPauseMs(retries: number, random: number): number {
  return Math.ceil(jittered(doubledMs(retries + 1, RETRY_MS.first, RETRY_MS.longest), random, 1, 0.75));
}

/** True if a drain left jobs that the next drain can run at once. */
export function goesOn({ stopped }: Pick<DrainReport, "stopped">): boolean {
  return stopped !== "empty" && stopped !== "paused" && stopped !== "limits";
}

/**
 * Returns the pause after a drain that left nothing to do, in milliseconds: `gapMs`, or less if a job is due
 * sooner.
 */
export function gapAfter(
  { jobs, nextDueMs }: Pick<DrainReport, "jobs" | "nextDueMs">,
  gapMs: number,
): number {
  // A due job that was not delivered may stay unavailable. Without a pause, the object would spin.
  if (nextDueMs === null || (nextDueMs === 0 && jobs === 0)) return gapMs;
  return Math.min(gapMs, nextDueMs);
}
