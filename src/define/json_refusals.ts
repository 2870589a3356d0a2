/**
 * Writes a value as JSON, or refuses it with Eddy's errors. Code for browsers does not import those.
 *
 * @module
 */
import { TooLargeError } from "../errors.ts";
import { notJson, writeMeasured } from "./json.ts";
import { type JsonRules, measureJson, TooLongError } from "./json_size.ts";

/**
 * Like `boundedJson`, with errors for users.
 *
 * @param what begins the error's message, such as `The body`.
 * @param check may refuse a value once it is known to have no cycle, and before it is written.
 * @throws {TooLargeError} if the value is too long.
 * @throws {TypeError} if it breaks another rule, or JSON cannot hold it.
 */
export function jsonOf(
  what: string,
  value: unknown,
  rules: JsonRules,
  check?: () => void,
): string | undefined {
  try {
    if (!measureJson(value, rules)) return undefined;
  } catch (error) {
    throw refusalOf(what, error);
  }
  check?.();
  try {
    return writeMeasured(value, rules);
  } catch (error) {
    throw refusalOf(what, error);
  }
}

function refusalOf(what: string, error: unknown): Error {
  return error instanceof TooLongError ? tooLong(what, error.length, error.maxLength) : notJson(what, error);
}

export function tooLong(what: string, length: number, most: number, unit = "characters"): TooLargeError {
  return new TooLargeError(
    `${what} has at least ${length} ${unit}, and ${most} are allowed. Store the data elsewhere and pass a reference to it`,
  );
}
