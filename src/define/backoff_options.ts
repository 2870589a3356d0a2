/**
 * The option `backoff` of a handler or a step.
 *
 * @module
 */
import type { Duration, DurationNames } from "../util/duration.ts";

/** The delay before a retry is random, between 0 and an upper end that doubles with each attempt. */
export interface BackoffOptions {
  /**
   * The upper end of the first delay, in milliseconds. Default 1,000.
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

/** The delays before retries. Each is random, up to a limit that doubles with each attempt. */
export type BackoffInput = BackoffOptions & {
  /** The upper end of the first delay. Default 1 second. */
  readonly base?: Duration;
  /** The longest delay. Default 10 minutes. */
  readonly max?: Duration;
};

export const BACKOFF_DURATIONS: DurationNames = { base: "baseMs", max: "maxMs" };
