/**
 * Pauses between polls of an idle queue. Pure.
 *
 * @module
 */

import { InvalidOptionError } from "../../../../src/errors.ts";
import type { DrainReport } from "../../../../src/worker/drain/drain.ts";

/** The shortest and the longest pause, in milliseconds. */
export interface GapOptions {
  /** Default 250. */
  readonly min?: number;
  /** Default 5,000, on Redis 30,000, or `min` if that is longer. */
  readonly max?: number;
}

/** Pauses that grow. */
export interface Gaps {
  readonly longest: number;
  /** Starts again with the shortest pause. */
  begin(): void;
  /**
   * Returns the next pause. It doubles each time, and is up to a quarter shorter at random, so that objects
   * do not poll in step.
   */
  next(random: number): number;
  /** Skips to the longest pause. */
  end(): void;
}

/**
 * Creates growing pauses.
 *
 * @throws {RangeError} if `min` or `max` is not a whole number above 0, or `max` is below `min`.
 */
export function growingGaps(options: GapOptions, defaultMaxMs = 5_000): Gaps {
  const min = options.min ?? 250;
  const max = options.max ?? Math.max(defaultMaxMs, min);
  for (const [field, value] of Object.entries({ min, max })) {
    if (!Number.isSafeInteger(value) || value < 1)
      throw new InvalidOptionError(`Cannot set gaps: ${field} is ${value}. Use a whole number, 1 or more`);
  }
  if (max < min)
    throw new InvalidOptionError(`Cannot set gaps: max is ${max}; raise it to min (${min}) or more`);
  let gap = min;
  return {
    longest: max,
    begin() {
      gap = min;
    },
    end() {
      gap = max;
    },
    next(random) {
      const now = gap;
      gap = Math.min(max, gap * 2);
      return Math.ceil(now * (1 - random / 4));
    },
  };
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
  // A job that is due but was not delivered may stay unavailable for longer.
  if (nextDueMs === null || (nextDueMs === 0 && jobs === 0)) return gapMs;
  return Math.min(gapMs, nextDueMs);
}
