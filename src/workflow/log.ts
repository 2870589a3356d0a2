/**
 * Turns the lines of `run.log` into the texts that a journal keeps.
 *
 * @module
 */

import { describeThrown } from "../errors.ts";
import type { Log } from "../log.ts";
import type { LogLine } from "./journal/details.ts";

/** The most characters of a journal's lines together, and of one line. */
export const MOST_LOG_LENGTH = 50_000;
const MOST_LINE_LENGTH = 1_000;

export const LOG_IS_FULL = { level: "warn", text: "Further lines are only in the worker's log" } as const;

/** Returns a log that also passes each line to `record`, except those of `debug`. */
export function recordingLog(log: Log, record: (level: LogLine["level"], text: string) => void): Log {
  const both =
    (level: LogLine["level"]): Log["info"] =>
    (message, fields) => {
      log[level](message, fields);
      const text = `${String(message)}${fields === undefined ? "" : ` ${asText(fields)}`}`;
      record(level, text.length > MOST_LINE_LENGTH ? `${text.slice(0, MOST_LINE_LENGTH)}…` : text);
    };
  return { debug: log.debug, info: both("info"), warn: both("warn"), error: both("error") };
}

function asText(fields: unknown): string {
  try {
    return JSON.stringify(fields, (_, value) =>
      value instanceof Error ? describeThrown(value) : typeof value === "bigint" ? String(value) : value,
    );
  } catch {
    return "(fields that JSON cannot hold)";
  }
}
