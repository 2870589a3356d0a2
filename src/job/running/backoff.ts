import type { BackoffOptions } from "../../define/options.ts";
import { cutErrorText, describeThrown } from "../../errors.ts";
import type { Log } from "../../log.ts";
import { fullJitter, ignoreRejection, isPromise } from "../../util/async.ts";
import { expectedDuration, parseDuration } from "../../util/parse_duration.ts";
import { invalid } from "../../util/validate.ts";

export interface BackoffContext {
  /** The attempt that has failed. */
  readonly attempt: number;
  readonly retryDelayMs: BackoffOptions | ((attempt: number, error: unknown) => unknown);
  readonly random: () => number;
  /** Gets the mistake of a faulty function, with the name of the step. */
  readonly log?: Log;
  readonly step?: string;
}

export function retryDelay(
  { attempt, retryDelayMs, random, log, step }: BackoffContext,
  error?: unknown,
): number {
  if (typeof retryDelayMs !== "function") {
    return fullJitter(attempt, random(), retryDelayMs.baseMs ?? 1_000, retryDelayMs.maxMs ?? 600_000);
  }
  let mistake: string;
  try {
    const delay = retryDelayMs(attempt, error);
    const ms = typeof delay === "string" ? parseDuration(delay) : delay;
    if (typeof ms === "number" && Number.isFinite(ms) && ms >= 0)
      return Math.min(Math.floor(ms), Number.MAX_SAFE_INTEGER);
    ignoreRejection(delay);
    mistake = isPromise(delay)
      ? "It returned a promise. Remove async, and return the delay itself"
      : invalid("result", delay, "", `expected ${expectedDuration(delay)}`).message;
  } catch (thrown) {
    mistake = `It threw ${cutErrorText(describeThrown(thrown))}`;
  }
  // A faulty backoff function must not cost the job: use the default.
  const retryInMs = fullJitter(attempt, random(), 1_000, 600_000);
  log?.error("The backoff function is faulty, so the retry gets a default delay", {
    ...(step && { step }),
    error: mistake,
    retryInMs,
  });
  return retryInMs;
}
