/**
 * The note in which a drain says when and why it ended, if no history does: it found no job, it failed, or
 * its broker keeps no history. The drain's first queue stores it. Pure.
 *
 * @module
 */
import { connectionWaitIn } from "../history/activity.ts";
import { MINUTE_MS } from "../history/entries.ts";
import type { DrainReport } from "./report.ts";

export interface LastDrain {
  /** When it ended, in Unix milliseconds. */
  readonly at: number;
  /** Left out if the drain failed. */
  readonly report?: DrainReport | undefined;
  /** Why the drain failed. */
  readonly error?: string | undefined;
}

/** The queues whose own jobs used up a drain's time, each with the number of handlers that outlasted it. */
export type SlowQueues = readonly (readonly [name: string, abandoned: number])[];

export interface DrainNote extends LastDrain {
  /** Set if the time was used up. */
  readonly slow?: SlowQueues | undefined;
  /** The drain's queues. Left out if they are many, and the note then counts for all. */
  readonly queues?: readonly string[] | undefined;
  /** Pairs of a queue's name and its memo, newest first. See `memos.ts`. */
  readonly memos?: unknown;
  /** The rows of `recent_counts.ts`. */
  readonly recent?: unknown;
}

export type QueueMemos = ReadonlyMap<string, string>;

/** Drains that end alike without a job store one note in this time, in milliseconds. */
export const NOTE_EVERY_MS: number = 5 * MINUTE_MS;
const MAX_NAMED_QUEUES = 50;

/** Returns the note that replaces `stored`. It keeps the memos of queues that this drain has not run. */
export function toNote(
  drain: DrainNote,
  queues: readonly string[],
  stored: string | undefined,
  learned: QueueMemos = new Map(),
): string {
  const others = [...memosIn(stored)].filter(([name]) => !learned.has(name));
  const memos = [...learned, ...others].slice(0, MAX_NAMED_QUEUES);
  const note = { ...drain, ...(memos.length > 0 && { memos }), connectionWaitAt: connectionWaitIn(stored) };
  return JSON.stringify(queues.length > MAX_NAMED_QUEUES ? note : { ...note, queues });
}

/** Returns undefined if there is no note, or if it has another form. */
export function fromNote(text: string | undefined): DrainNote | undefined {
  try {
    const note: DrainNote = JSON.parse(text ?? "");
    const isWhole = typeof (note.report?.stopped ?? note.error) === "string" && Number.isFinite(note.at);
    const lists = [note.queues ?? [], ...(note.slow ?? [])];
    return isWhole && lists.every(Array.isArray) ? note : undefined;
  } catch {
    return undefined;
  }
}

export function memosIn(note: string | undefined): QueueMemos {
  const pairs = fromNote(note)?.memos;
  return new Map(
    Array.isArray(pairs) ? pairs.filter((one) => Array.isArray(one) && typeof one[1] === "string") : [],
  );
}

/**
 * True if a drain should replace the stored note.
 *
 * @param stored is `""` if there is none, and undefined if the drain has not read it.
 */
export function isNews({ at, report, error }: LastDrain, stored: string | undefined): boolean {
  if (report !== undefined && report.jobs > 0) return true;
  if (stored === undefined) return report?.stopped !== "empty";
  const last = fromNote(stored);
  if (last === undefined || Math.abs(at - last.at) >= NOTE_EVERY_MS) return true;
  return last.report?.stopped !== report?.stopped || last.error !== error;
}
