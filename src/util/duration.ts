/**
 * Options that are durations.
 *
 * @module
 */
import * as v from "valibot";
import { expectedDuration, parseDuration } from "./parse_duration.ts";
import { LONGEST_TIMER_MS, validateValue, whole } from "./validate.ts";

/** A length of time: milliseconds, or a text such as `"90s"`, `"1h30m"`, `"3 days"` or `"1.5h"`. */
export type Duration = number | string;

/** A schema that turns a duration into whole milliseconds. Its message names their range. */
export type DurationSchema = v.GenericSchema<Duration, number> & { readonly message: unknown };

/** A schema for a duration from `from` to `to` milliseconds. */
export function duration(from: number, to: number = Number.MAX_SAFE_INTEGER): DurationSchema {
  const range = whole(from, to, "whole milliseconds");
  return v.pipe(
    v.custom<Duration>(() => true, range.message as string),
    v.rawTransform(({ dataset: { value }, addIssue }) => {
      const given = typeof value === "string" ? parseDuration(value) : value;
      const ms = typeof given === "number" && given >= 0 ? Math.round(given) : Number.NaN;
      // Reported here, so that the error shows "50ms" as the user wrote it, and not 50.
      if (!Number.isSafeInteger(ms)) addIssue({ message: expectedDuration(value) });
      else if (ms < from || ms > to) addIssue({ message: range.message as string });
      return ms;
    }),
    // Says in the description of the HTTP API which numbers are allowed.
    range,
  );
}

/** A schema for a duration that a timer can be set to. */
export function timerDuration(from: number): DurationSchema {
  return duration(from, LONGEST_TIMER_MS);
}

const ANY_DURATION = duration(0);

/** `dueAt - Date.now()` is negative once that time has passed. Like a past `Date`, such a delay means now. */
export const DELAY: DurationSchema = v.pipe(
  v.custom<Duration>(() => true, ANY_DURATION.message as string),
  v.transform((delay) => (Number.isFinite(delay) ? Math.max(0, delay as number) : delay)),
  ANY_DURATION,
);

/**
 * Returns a duration in whole milliseconds, 0 or more.
 *
 * @param purpose follows the option's name in a message: `for queue emails`.
 * @throws {InvalidOptionError} when the value is not a duration.
 */
export function durationMs(name: string, value: Duration, purpose: string): number {
  return validateValue(name, ANY_DURATION, value, purpose);
}
