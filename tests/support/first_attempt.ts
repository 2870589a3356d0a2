/**
 * For tests that interrupt a job, which must lose no attempt by that. With `maxAttempts: 1` it would.
 *
 * @module
 */
import { PermanentError } from "../../src/mod.ts";

/** Claims jobs as a handler with one attempt does, but lets an interrupted job go back. */
export const SPARE_ATTEMPT = { maxAttempts: 2, prefetch: 1, claimAhead: false } as const;

/** Returns a handler or a step's function that fails for good once an attempt is lost. */
export function inFirstAttempt<Given extends { readonly attempt: number }, Result>(
  work: (given: Given) => Result,
): (given: Given) => Result {
  return (given) => {
    if (given.attempt > 1) throw new PermanentError("An attempt was lost");
    return work(given);
  };
}
