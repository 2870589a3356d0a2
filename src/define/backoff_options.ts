/**
 * The option `backoff` of a handler or a step.
 *
 * @module
 */
import type { Duration } from "../util/duration.ts";

/** The delays before retries. They double with each attempt. Jitter shortens each by up to a tenth. */
export interface BackoffOptions {
  /** The first delay. Default 1 second. */
  readonly base?: Duration;
  /** The longest delay. Default 10 minutes. */
  readonly max?: Duration;
}

/**
 * Returns the delay before a retry, such as `"1h"`, given the attempt that just failed (1, 2, …) and what its
 * handler threw.
 */
export type BackoffFunction = (attempt: number, error: unknown) => Duration;

/** {@linkcode BackoffOptions}, checked and with defaults. */
export interface ResolvedBackoff {
  readonly baseMs: number;
  readonly maxMs: number;
}

/**
 * The defaults of jobs and steps outlast an outage of an hour. Their 15 delays are 1, 2, 4 … 512 s, and then
 * five of 600 s. That makes 4,023 s, or 3,621 s with the unluckiest jitter.
 */
export const DEFAULT_RETRIES = { maxAttempts: 16, baseMs: 1_000, maxMs: 600_000 } as const;
