/**
 * Recognises the journals that cannot be replayed: those with a gap, and those of a later release. A gap
 * arises if the broker loses a save, and the worker or the adapter does not know `Commit.continues`.
 *
 * @module
 */
import type { JournalEntry } from "./saved_run.ts";

const KNOWN_TYPES: Readonly<Record<JournalEntry["type"], true>> = {
  begin: true,
  body: true,
  call: true,
  change: true,
  close: true,
  control: true,
  end: true,
  finish: true,
  halt: true,
  late: true,
  log: true,
  retry: true,
  return: true,
  rewind: true,
  start: true,
  stop: true,
};

const LOST = "The broker has lost a part of the run's journal";
const LATER = "A later release of Eddy has written the run's journal. Upgrade Eddy, or delete the run";

export class UnreadableJournalError extends Error {
  /** The entries before the gap. Undefined for the journal of a later release. */
  readonly intact: readonly JournalEntry[] | undefined;
  /** The entries from the gap on. Their numbers of calls mean nothing. */
  readonly rest: readonly (JournalEntry | null)[];

  constructor(intact?: readonly JournalEntry[], rest: readonly (JournalEntry | null)[] = []) {
    super(intact ? LOST : LATER);
    this.intact = intact;
    this.rest = rest;
  }

  /** The message for a run that has not ended, with what to do. */
  get reason(): string {
    return this.intact
      ? `${LOST}. Use resume to repeat the lost steps, or cancel to undo those before them`
      : LATER;
  }
}

/** An error handler for a caller that can do with the entries before a gap. */
export function intactEntries(error: unknown): readonly JournalEntry[] {
  if (error instanceof UnreadableJournalError && error.intact) return error.intact;
  throw error;
}

/** Returns null for a line that is no entry. */
export function parseEntry(line: string): JournalEntry | null {
  try {
    return JSON.parse(line);
  } catch {
    return null;
  }
}

/** @throws {UnreadableJournalError} */
export function assertReadable(entries: (JournalEntry | null)[]): asserts entries is JournalEntry[] {
  let calls = 0;
  for (const [index, entry] of entries.entries()) {
    if (entry && !KNOWN_TYPES[entry.type]) throw new UnreadableJournalError();
    // A text that was rewritten shows its gap only by an entry whose call is missing.
    if (entry === null || callOf(entry) >= calls)
      throw new UnreadableJournalError(entries.slice(0, index) as JournalEntry[], entries.slice(index));
    if (entry.type === "call") calls += 1;
    if (entry.type === "rewind") calls = entry.from ?? calls;
  }
}

/** Returns the number of the call that an entry refers to, or -1. */
function callOf(entry: JournalEntry): number {
  if (entry.type === "call") return entry.of ?? -1;
  if (entry.type === "rewind") return entry.from ?? -1;
  return "call" in entry ? entry.call : -1;
}
