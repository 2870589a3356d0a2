/**
 * The option `backoff` of a handler or a step.
 *
 * @module
 */
import type { Duration, DurationNames } from "../util/duration.ts";

/** The delay before a retry doubles with each attempt. Jitter shortens each by up to a tenth. */
export interface BackoffOptions {
  /**
   * The first delay, in milliseconds. Default 1,000.
   *
   * @deprecated Use `base`.
   */
  readonly baseMs?: number;
  /**
   * The longest delay, in milliseconds. Default 600,000 (ten minutes).
   *
   * @deprecated Use `max`.
   */
  readonly maxMs?: number;
}

/**
 * Returns the delay before a retry in milliseconds, given the attempt that just failed (1, 2, …) and what its
 * handler threw.
 */
export type BackoffFunction = (attempt: number, error: unknown) => number;

/** A {@linkcode BackoffFunction} that may also return a duration, such as `"1h"`. */
export type BackoffFunctionInput = (attempt: number, error: unknown) => Duration;

/** The delays before retries. They double with each attempt. Jitter shortens each by up to a tenth. */
export type BackoffInput = BackoffOptions & {
  /** The first delay. Default 1 second. */
  readonly base?: Duration;
  /** The longest delay. Default 10 minutes. */
  readonly max?: Duration;
};

/**
 * The defaults of jobs and steps outlast an outage of an hour. Their 15 delays are 1, 2, 4 … 512 s, and then
 * five of 600 s. That makes 4,023 s, or 3,621 s with the unluckiest jitter.
 */
export const DEFAULT_RETRIES = { maxAttempts: 16, baseMs: 1_000, maxMs: 600_000 } as const;

export const BACKOFF_DURATIONS: DurationNames = { base: "baseMs", max: "maxMs" };
