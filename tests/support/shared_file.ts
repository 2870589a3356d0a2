/**
 * A file to which processes append lines while they are killed. A SIGKILL can end a write in its middle, and
 * the next process would then continue that line. So a tab marks where each line begins.
 *
 * @module
 */
import { appendFileSync, existsSync, readFileSync } from "node:fs";

export function appendLine(file: string, line: string): void {
  appendFileSync(file, `\t${line}\n`);
}

/** Returns the lines that were written whole. */
export function wholeLines(file: string): string[] {
  return existsSync(file) ? (readFileSync(file, "utf8").match(/(?<=\t)[^\t\n]*(?=\n)/g) ?? []) : [];
}
