/**
 * The check of a pause's time, which the HTTP client shares.
 *
 * @module
 */
import type { PauseKeyOptions } from "../../define/job.ts";
import { InvalidOptionError } from "../../errors.ts";

/** Refuses a time that is undefined, as from a missing `Retry-After`. That pause would never end. */
export function assertPauseTime(given: PauseKeyOptions, purpose: string): void {
  const name = ["for", "forMs"].find((one) => one in Object(given));
  if (name === undefined || given.for !== undefined || given.forMs !== undefined) return;
  throw new InvalidOptionError(
    `Invalid ${name} ${purpose}: it is undefined. Give a time, or leave it out to pause until a resume`,
  );
}
