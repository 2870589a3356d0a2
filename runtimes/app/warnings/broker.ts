/**
 * Writes a broker's warnings to the app's log.
 *
 * @module
 */
import { type Warn, warnOnce } from "../../../adapters/kit/warnings.ts";
import type { LogSink } from "../../../src/log.ts";
import { harmless } from "../../platform/cloudflare/console_log.ts";
import { consoleLog } from "../../platform/shared/console_log.ts";
import type { Settings } from "../options/options.ts";

/**
 * Returns a function that logs each warning once in this process or isolate.
 *
 * @param logs the option `log` of each app that uses the connection. The list may change later.
 */
export function brokerWarnings(
  { broker, partition }: { readonly broker: Settings["broker"]; readonly partition?: string | undefined },
  logs: readonly (LogSink | undefined)[],
): Warn {
  const report = (text: string): void => {
    const given = new Set(logs.filter((log) => log !== undefined));
    for (const log of given.size > 0 ? given : [consoleLog])
      harmless(log)("warn", text, partition === undefined ? {} : { partition });
  };
  return warnOnce(report, partition ?? (typeof broker === "string" ? broker : ""));
}
