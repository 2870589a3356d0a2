/**
 * Log lines on the console.
 *
 * @module
 */
import type { LogLevel, LogSink } from "../src/log.ts";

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
    return JSON.stringify({ ...head, ...fields, ...head }, jsonValue);
  } catch {
    // A field that cannot be written, such as a cycle, must not fail the job that logged it.
    return JSON.stringify({ ...head, fields: "could not be written" });
  }
}

/** Replaces values that JSON does not have. For `JSON.stringify`. */
export function jsonValue(_key: string, value: unknown): unknown {
  if (typeof value === "bigint") return value.toString();
  return value instanceof Error ? `${value.name}: ${value.message}` : value;
}
