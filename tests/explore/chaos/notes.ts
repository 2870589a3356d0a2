/**
 * The record of a chaos run, which does not depend on the queue. Each process appends lines to its own file,
 * and each line is on disk before the next step. `WORD ID MS NUMBER MESSAGE`: the event, the job, the time in
 * Unix milliseconds, the attempt, and the message that brought the job.
 *
 * @module
 */
import { fsyncSync, openSync, readdirSync, readFileSync, writeSync } from "node:fs";
import { join } from "node:path";

export type Word =
  /** An enqueue was confirmed. The second word is for jobs that kill their worker. */
  | "accepted"
  | "acceptedPoison"
  /** A handler started, or ended before its verdict was sent. */
  | "start"
  | "end"
  /** The broker confirmed the ack. */
  | "ack"
  /** The worker learned that it had lost the job's lease. */
  | "lost"
  /** Without a job: the process did not run for this many milliseconds. */
  | "stall";

const WORDS: ReadonlySet<string> = new Set<Word>([
  "accepted",
  "acceptedPoison",
  "start",
  "end",
  "ack",
  "lost",
  "stall",
]);
const SUFFIX = ".notes";

export interface Note {
  readonly word: Word;
  readonly id: string;
  readonly atMs: number;
  /** The attempt for a start, the duration for a stall, else 0. */
  readonly attempt: number;
  /** For a start on NATS, the sequence of the job's message. Else 0 or missing. */
  readonly message?: number;
  /** The process that wrote it. */
  readonly by: string;
}

/** Returns the path for a process's notes. */
export function notesFile(directory: string, by: string): string {
  return join(directory, by + SUFFIX);
}

/** Opens a file and returns the function that writes notes with one word and some jobs to disk. */
export function noteTaker(
  file: string,
): (word: Word, ids: readonly string[], attempt?: number, message?: number) => void {
  const handle = openSync(file, "a");
  return (word, ids, attempt = 0, message = 0) => {
    const now = Date.now();
    writeSync(handle, ids.map((id) => `${word} ${id} ${now} ${attempt} ${message}\n`).join(""));
    fsyncSync(handle);
  };
}

/** Reads the notes of all processes. Ignores a last line that a kill cut off. */
export function readNotes(directory: string): Note[] {
  return readdirSync(directory)
    .filter((name) => name.endsWith(SUFFIX))
    .flatMap((name) => {
      const text = readFileSync(join(directory, name), "utf8");
      return text
        .slice(0, text.lastIndexOf("\n") + 1)
        .split("\n")
        .filter((line) => line !== "")
        .map((line): Note => {
          const [word = "", id = "", atMs, attempt, message] = line.split(" ");
          if (!WORDS.has(word)) throw new Error(`Cannot read ${name}: a line begins with none of the words`);
          const by = name.slice(0, -SUFFIX.length);
          return {
            word: word as Word,
            id,
            atMs: Number(atMs),
            attempt: Number(attempt),
            message: Number(message),
            by,
          };
        });
    });
}
