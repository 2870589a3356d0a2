/**
 * The log for the lines that a Worker and its objects write outside the loop.
 *
 * @module
 */
import type { LogSink } from "../../../src/log.ts";
import { consoleLog, harmless } from "../../platform/cloudflare/console_log.ts";
import type { Settings, Variables } from "../options/options.ts";

/** Returns the `log` of `createJobs` or of its `worker`, or else the console. It never throws. */
export function appLog(settings: Settings, env: Variables): LogSink {
  let { log } = settings;
  return harmless((...line) => {
    try {
      log ??= settings.worker(env).log ?? consoleLog;
    } catch {
      // The app has no worker, or this line says what is wrong with it.
    }
    return (log ?? consoleLog)(...line);
  });
}
