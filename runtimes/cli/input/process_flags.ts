/**
 * The flags of the long-lived commands, `serve` and `worker`.
 *
 * @module
 */
import { InvalidOptionError } from "../../../src/errors.ts";
import type { LogSink } from "../../../src/log.ts";
import { type Address, parseAddress } from "../../address.ts";
import type { Context } from "../command.ts";
import { printingLog } from "../output/log.ts";
import { UsageError } from "./flags.ts";

export const PROCESS_FLAGS = {
  wait: { kind: "switch", help: "retry if the broker cannot be reached at the start" },
  watch: { kind: "switch", help: "restart gracefully when a source file or a .env file changes" },
  json: { kind: "switch", help: "log JSON lines" },
  verbose: { kind: "switch", help: "also log each job and claim" },
} as const;

export function logOf(flags: Readonly<Record<"json" | "verbose", boolean>>, context: Context): LogSink {
  return printingLog({
    json: flags.json,
    least: flags.verbose ? "debug" : "info",
    print: (line) => context.io.out(line),
    wallNow: () => context.platform.wallNow(),
  });
}

/** Parses the value of `--http`. */
export function addressOf(flag: string): Address {
  try {
    return parseAddress(flag);
  } catch (error) {
    throw error instanceof InvalidOptionError ? new UsageError(error.message) : error;
  }
}
