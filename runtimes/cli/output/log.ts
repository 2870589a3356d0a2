/**
 * Prints log lines.
 *
 * @module
 */

import type { LogLevel, LogSink } from "../../../src/log.ts";
import { fieldJson, jsonLine } from "../../platform/shared/console_log.ts";
import { printable } from "./printable.ts";
import { isOwnFrame } from "./stack_trace.ts";

const RANK: Readonly<Record<LogLevel, number>> = { debug: 0, info: 1, warn: 2, error: 3 };

interface LogOptions {
  /** Prints JSON instead of text. */
  readonly json: boolean;
  /** The lowest level that is printed. */
  readonly least: LogLevel;
  readonly print: (line: string) => void;
  /** Unix milliseconds. */
  readonly wallNow: () => number;
}

/**
 * Returns a sink that prints one line for each entry, even if its texts contain line breaks. Only stacks get
 * lines of their own, and those are indented.
 */
export function printingLog(options: LogOptions): LogSink {
  return (level, message, fields) => {
    if (RANK[level] < RANK[options.least]) return;
    const time = new Date(options.wallNow()).toISOString();
    options.print(
      options.json ? jsonLine({ time, level, message }, fields) : textLine(time, level, message, fields),
    );
  };
}

function textLine(time: string, level: LogLevel, message: string, fields: Record<string, unknown>): string {
  const { stack, ...others } = fields;
  const pairs = Object.entries(others)
    .filter(([, value]) => value !== undefined)
    .map(([name, value]) => ` ${name}=${fieldText(value)}`);
  const line = `${time} ${level.toUpperCase().padEnd(5)} ${message}${pairs.join("")}`;
  return [line, ...stackLines(stack, fields.error)].map(printable).join("\n");
}

/** Returns the lines of a stack, without the error's text if the entry has that already. */
function stackLines(stack: unknown, error: unknown): string[] {
  if (typeof stack !== "string") return [];
  const [text = ""] = stack.split("\n    at ", 1);
  // The entry's text may also have the error's cause.
  const isKnown = typeof error === "string" && error.startsWith(text);
  const lines = (isKnown ? stack.slice(text.length) : stack).split("\n").map((line) => line.trim());
  return lines.filter((line) => line !== "" && !isOwnFrame(line)).map((line) => `    ${line}`);
}

function fieldText(value: unknown): string {
  if (typeof value === "string") return /^[^\s"=]+$/.test(value) ? value : JSON.stringify(value);
  try {
    return fieldJson(value) ?? String(value);
  } catch {
    return `(${typeof value})`;
  }
}
