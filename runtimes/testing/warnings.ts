/**
 * The log of a test whose app has none.
 *
 * @module
 */
import type { LogSink } from "../../src/log.ts";
import { consoleLog } from "../platform/shared/console_log.ts";

/** Prints warnings and errors. Leaves out failed attempts, which a test gets as results. */
export const printWarnings: LogSink = (level, message, fields) => {
  const isFailedAttempt = "retryInMs" in fields || (level === "error" && "error" in fields);
  if ((level === "warn" || level === "error") && !isFailedAttempt) consoleLog(level, message, fields);
};
