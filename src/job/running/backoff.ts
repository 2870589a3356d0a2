import type { BackoffFunction, BackoffOptions } from "../../define/options.ts";
import { fullJitter, ignoreRejection } from "../../util/async.ts";

export interface BackoffContext {
  /** The attempt that has failed. */
  readonly attempt: number;
  readonly retryDelayMs: BackoffOptions | BackoffFunction;
  readonly random: () => number;
}

export function retryDelay({ attempt, retryDelayMs, random }: BackoffContext, error?: unknown): number {
  if (typeof retryDelayMs !== "function") {
    return fullJitter(attempt, random(), retryDelayMs.baseMs ?? 1_000, retryDelayMs.maxMs ?? 600_000);
  }
  let ms: number;
  try {
    ms = retryDelayMs(attempt, error);
    // An async function is a mistake here. Its rejection must not end the process.
    ignoreRejection(ms);
  } catch {
    ms = Number.NaN;
  }
  // A faulty backoff function must not cost the job: use the default.
  if (!Number.isFinite(ms) || ms < 0) return fullJitter(attempt, random(), 1_000, 600_000);
  return Math.min(Math.floor(ms), Number.MAX_SAFE_INTEGER);
}
