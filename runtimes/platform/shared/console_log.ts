/**
 * Log lines on the console.
 *
 * @module
 */
import { boundedJson } from "../../../src/define/json.ts";
import { MAX_LOGGED_LENGTH } from "../../../src/define/json_size.ts";
import { withoutSecrets } from "../../../src/error_secrets.ts";
import type { LogLevel, LogSink } from "../../../src/log.ts";

/** Prints each log line to the console, as JSON. */
export const consoleLog: LogSink = (level, message, fields) => {
  console[level](jsonLine({ level, message }, fields));
};

/** The fields that every log line has. */
interface LogHead {
  readonly time?: string;
  readonly level: LogLevel;
  readonly message: string;
}

/** Returns a log line as JSON. No field replaces one of the head. */
export function jsonLine(head: LogHead, fields: Record<string, unknown>): string {
  try {
    return fieldJson({ ...head, ...fields, ...head }) as string;
  } catch {
    // A field that cannot be written, such as a cycle, must not fail the job that logged it.
    return JSON.stringify({ ...head, fields: "could not be written" });
  }
}

/** Returns a field of a log line as JSON. Throws if it cannot be written. */
export function fieldJson(value: unknown): string | undefined {
  return boundedJson(value, { maxLength: MAX_LOGGED_LENGTH, replacer: jsonValue });
}

/** Replaces values that JSON does not have. An error's own `toJSON` may return its whole request. */
function jsonValue(this: Record<string, unknown>, key: string, value: unknown): unknown {
  if (typeof value === "bigint") return value.toString();
  const given = this[key];
  return given instanceof Error ? withoutSecrets(`${given.name}: ${given.message}`) : value;
}
