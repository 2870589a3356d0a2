/**
 * Reads the ledger that victims write, and waits for its lines.
 *
 * @module
 */
import { watch } from "node:fs";
import { dirname } from "node:path";
import { wholeLines } from "./shared_file.ts";

export interface Line {
  readonly word: string;
  readonly id: string;
  readonly attempt: number;
  /** When the job started, in Unix milliseconds. 0 for other lines. */
  readonly atMs: number;
}

/** Returns the complete lines so far. */
export function readLedger(file: string): Line[] {
  return wholeLines(file).map((line) => {
    const [word = "", id = "", attempt = "0", atMs = "0"] = line.split(" ");
    return { word, id, attempt: Number(attempt), atMs: Number(atMs) };
  });
}

/** Resolves when the ledger satisfies a condition. Rejects after `withinMs` with a description. */
export function untilLedger(
  file: string,
  what: string,
  condition: (lines: readonly Line[]) => boolean,
  withinMs = 30_000,
): Promise<Line[]> {
  return new Promise((resolve, reject) => {
    const look = () => {
      const lines = readLedger(file);
      if (!condition(lines)) return;
      finish();
      resolve(lines);
    };
    const watcher = watch(dirname(file), look);
    // A watch may miss an event from before it began.
    const again = setInterval(look, 50);
    const late = setTimeout(() => {
      finish();
      reject(
        new Error(
          `Waited ${withinMs} ms in vain for: ${what}. The ledger's end: ${JSON.stringify(readLedger(file).slice(-5))}`,
        ),
      );
    }, withinMs);
    const finish = () => {
      watcher.close();
      clearInterval(again);
      clearTimeout(late);
    };
    look();
  });
}

/** Returns the jobs with lines of this kind. */
export function ids(lines: readonly Line[], word: string): string[] {
  return lines.filter((line) => line.word === word).map((line) => line.id);
}
