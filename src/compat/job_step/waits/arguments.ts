/**
 * Checks the arguments of waits.
 *
 * @module
 */
import * as v from "valibot";
import type { WaitOptions } from "../../../define/wait_options.ts";
import { type Duration, durationMs } from "../../../util/duration.ts";
import { invalid, options, validate } from "../../../util/validate.ts";

const MAX_NAME_LENGTH = 200;
/** A larger number is probably a point in time, such as `Date.now() + 1000`. */
const LONGEST_WAIT_MS = 20 * 366 * 86_400_000;

/** A `Date` in a job's body or a step's result becomes such a text. */
const ISO_TIME = /^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)$/;

const WAIT = options({ timeout: v.optional(v.unknown()) });

export function checkName(name: string, call: string): void {
  if (typeof name !== "string" || name === "" || name.length > MAX_NAME_LENGTH)
    throw invalid(
      "name",
      name,
      `for ${call}`,
      `expected a text of 1 to ${MAX_NAME_LENGTH} characters as the first argument`,
    );
}

/** Returns the end of a wait that begins now, in Unix milliseconds. */
export function endOf(option: string, time: Duration | Date, purpose: string, now: number): number {
  // A remaining time that the handler computes is negative in a replay.
  const isPast = typeof time === "number" && time < 0;
  const isDate = time instanceof Date || (typeof time === "string" && ISO_TIME.test(time));
  const until = isDate ? new Date(time).getTime() : now + (isPast ? 0 : durationMs(option, time, purpose));
  if (until - now <= LONGEST_WAIT_MS) return Math.floor(until);
  throw invalid(option, time, purpose, "expected a duration or a valid Date, at most 20 years from now");
}

export function timeoutOf(given: WaitOptions, purpose: string, now: number): number | undefined {
  const { timeout } = validate(WAIT, given, purpose);
  return timeout === undefined ? undefined : endOf("timeout", timeout as Date | Duration, purpose, now);
}
