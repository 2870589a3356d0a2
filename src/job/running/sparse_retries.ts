/**
 * Retries for a job that can have only a few attempts. Unless the user gave a `backoff`, they are spread over
 * more than an hour, so that the job still outlasts an outage.
 *
 * @module
 */

import { DEFAULT_RETRIES } from "../../define/backoff_options.ts";
import type { RetrySettings } from "../../define/options.ts";

/** The delays between four attempts, in milliseconds. */
const SPARSE_DELAYS_MS: readonly number[] = [60_000, 600_000, 3_600_000];

/**
 * Returns the settings for an attempt that has used up a drain's whole budget. The fourth such attempt is the
 * last, because each may repeat an effect. The cause may also be a call that hangs during an outage.
 *
 * @param wholeBudgets how many the job has used up, this one included.
 */
export function retriesIfTooBig(settings: RetrySettings, wholeBudgets: number): RetrySettings {
  const delayMs = SPARSE_DELAYS_MS[wholeBudgets - 1];
  if (delayMs === undefined) return { ...settings, maxAttempts: 1 };
  return { maxAttempts: settings.maxAttempts, retryDelayMs: settings.retryDelayMs ?? (() => delayMs) };
}

/** Returns the settings for a broker that ends a job after this many deliveries. */
export function retriesWithin(
  { maxAttempts, retryDelayMs }: RetrySettings,
  deliveries: number,
): RetrySettings {
  const isCutShort = deliveries < Math.min(maxAttempts, DEFAULT_RETRIES.maxAttempts);
  // The last retry waits an hour, the one before it ten minutes, and all earlier ones a minute.
  const sparse = (attempt: number): number =>
    SPARSE_DELAYS_MS.at(Math.max(-3, attempt - deliveries)) as number;
  return {
    maxAttempts: Math.min(maxAttempts, deliveries),
    retryDelayMs: retryDelayMs ?? (isCutShort ? sparse : undefined),
  };
}
