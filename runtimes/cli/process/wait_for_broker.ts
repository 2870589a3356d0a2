/**
 * The flag `--wait` of `serve` and `worker`.
 *
 * @module
 */
import { isEddyError } from "../../../src/errors.ts";
import type { LogSink } from "../../../src/log.ts";
import type { Platform } from "../../../src/platform.ts";
import { brokerBackoffMs, sleep } from "../../../src/util/async.ts";
import type { RunningWorker } from "../../../src/worker/worker.ts";

/** Starts a worker, and retries while its broker is unavailable. Returns undefined after a stop signal. */
export async function waitForBroker(
  start: () => Promise<RunningWorker>,
  platform: Platform,
  log: LogSink,
  stopping: AbortSignal,
): Promise<RunningWorker | undefined> {
  for (let failures = 1; !stopping.aborted; failures += 1) {
    try {
      return await start();
    } catch (error) {
      if (!isEddyError(error) || error.code !== "broker-failed") throw error;
      const retryInMs = Math.round(brokerBackoffMs(failures, platform.random()));
      log("warn", "The broker is unavailable; retrying", { error: error.message, retryInMs });
      await sleep(platform, retryInMs, stopping);
    }
  }
  return undefined;
}
