/**
 * Log lines on the console of a Worker.
 *
 * @module
 */
import type { LogSink } from "../../../src/log.ts";
import { ignoreRejection } from "../../../src/util/async.ts";
import { jsonLine } from "../shared/console_log.ts";

/** Prints each log line to the console, as JSON. A line with a stack is printed as an object. */
export const consoleLog: LogSink = (level, message, fields) => {
  const line = jsonLine({ level, message }, fields);
  if (fields.stack === undefined) return console[level](line);
  // Wrangler replaces places in the bundle by those in the source, but not in JSON texts and not in warnings.
  console[level === "error" ? "error" : "log"](JSON.parse(line));
};

/** Returns a log whose failures cost no job. */
export function harmless(log: LogSink): LogSink {
  return (level, message, fields) => {
    try {
      ignoreRejection(log(level, message, fields));
    } catch {
      // The job's result counts.
    }
  };
}
