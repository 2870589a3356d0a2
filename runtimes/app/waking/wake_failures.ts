/**
 * Reports that a drain could not be asked for, by the option `wake` or by a poke.
 *
 * @module
 */
import type { OnError } from "../../../src/define/on_error.ts";
import { describeThrown } from "../../../src/errors.ts";
import type { LogSink } from "../../../src/log.ts";
import type { Platform } from "../../../src/platform.ts";
import { ErrorReports } from "../../../src/worker/error_reports.ts";

/** An `onError` that enqueues causes the next failure. So it is called once in this many milliseconds. */
const QUIET_MS = 60_000;

export type ReportWakeFailure = (platform: Platform, message: string, error: unknown) => Promise<void>;

export function wakeFailures(log: LogSink, onError: OnError | undefined): ReportWakeFailure {
  let reportedAt = -Infinity;
  return async (platform, message, error) => {
    const now = platform.wallNow();
    log("error", message, { error: describeThrown(error) });
    if (onError === undefined || now < reportedAt + QUIET_MS) return;
    reportedAt = now;
    const errors = new ErrorReports({ onError, platform, log, inContext: await platform.emptyContext?.() });
    errors.report(error, { kind: "wake", isFinal: true });
    await errors.flush();
  };
}
