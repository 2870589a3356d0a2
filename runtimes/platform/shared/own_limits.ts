/**
 * Replaces limits of a platform by the caller's own.
 *
 * @module
 */

import { InvalidOptionError } from "../../../src/errors.ts";
import type { PlatformLimits } from "../../../src/platform.ts";
import { assertKnownFields } from "../../../src/util/validate.ts";

/**
 * Returns `usual` with the limits in `own` replaced.
 *
 * @param whose the platform's name, for messages.
 * @throws {TypeError} if a limit is unknown.
 * @throws {RangeError} if a limit is not a whole number above 0.
 */
export function withOwnLimits(
  whose: string,
  usual: PlatformLimits,
  own: Partial<PlatformLimits>,
): PlatformLimits {
  const limits = { ...usual };
  assertKnownFields(`set the limits of ${whose}`, "", own, new Set(Object.keys(limits)));
  for (const [field, value] of Object.entries(own)) {
    if (value === undefined) continue;
    if (!Number.isSafeInteger(value) || value < 1)
      refuse(whose, field, String(value), "Use a whole number, 1 or more");
    limits[field as keyof PlatformLimits] = value;
  }
  return Object.freeze(limits);
}

/** @throws {RangeError} always. */
export function refuse(whose: string, field: string, is: string, fix: string): never {
  throw new InvalidOptionError(
    `Cannot set the limits of ${whose}: ${field.slice(0, 60)} is ${is.slice(0, 60)}. ${fix}`,
  );
}
