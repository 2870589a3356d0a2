/**
 * The stored form of a queue's history. Each entry is JSON: a list of notes from one worker, or a summary of
 * earlier entries. Pure.
 *
 * @module
 */
import type { DrainEnd } from "../../job/running/job_budget.ts";

export const MINUTE_MS = 60_000;
export const MAX_MINUTES = 360;
export const MAX_DRAINS = 20;
/** A repeated note is recognized until this many other workers and drains have written. */
const MAX_WRITERS = 200;

/** The failures of runs. */
const RUN_COUNTS = ["failedSteps", "blocked", "notUndone"] as const;
/** The counts that a drain's report leaves out while they are 0. */
const RARE_COUNTS = [...RUN_COUNTS, "expired"] as const;

/**
 * The names of the counts, in their stored order. `waitMs` and `runMs` are sums over `waits` and `runs` jobs.
 * New counts go to the end.
 */
export const COUNTS = [
  "done",
  "retried",
  "dead",
  "lost",
  "claims",
  "claimed",
  "renewals",
  "waits",
  "waitMs",
  "runs",
  "runMs",
  ...RUN_COUNTS,
  "connectionWaits",
] as const;

export type Counts = Record<(typeof COUNTS)[number], number>;

/** The same for the jobs that a drain had of one queue. */
export const DRAIN_COUNTS = [
  "jobs",
  "acked",
  "retried",
  "dead",
  "released",
  "cancelled",
  "lost",
  "abandoned",
  ...RARE_COUNTS,
] as const;

type RareCount = (typeof RARE_COUNTS)[number];
export type DrainCounts = Record<Exclude<(typeof DRAIN_COUNTS)[number], RareCount>, number> &
  Partial<Record<RareCount, number>>;

/** Returns the counts of a drain's report. */
export function drainCounts(counts: readonly number[]): DrainCounts {
  const byName: DrainCounts = named(DRAIN_COUNTS, counts);
  for (const name of RARE_COUNTS) if (byName[name] === 0) delete byName[name];
  return byName;
}

/** Returns counts as they are stored: without the zeros at their end. */
export function compact(counts: number[]): number[] {
  return counts.slice(0, counts.findLastIndex(Boolean) + 1);
}

/** A drain so far. `stopped` is null while it is known to go on. */
type DrainState = readonly [stopped: DrainEnd | null, ms: number, requests: number, counts: number[]];

/** A worker's counts since its last note. Its notes have rising numbers. `at` is in Unix milliseconds. */
export type Note = readonly [
  writer: string,
  number: number,
  at: number,
  counts: number[],
  drain?: DrainState,
];

/** All entries of a queue, added up. */
export interface StoredHistory {
  /** When a worker last had a job, in Unix milliseconds. 0 for never. */
  lastAt: number;
  /** The counts since the history began. */
  totals: number[];
  /** The counts of each minute with work, by its number from 1970. */
  readonly minutes: Map<number, number[]>;
  /** The drains by writer, oldest first. */
  readonly drains: Map<string, readonly [at: number, state: DrainState]>;
  /** The number of each writer's last note, oldest first. */
  readonly writers: Map<string, number>;
}

/** Returns an id for a worker or a drain. It is short, because each note has it. */
export function newWriter(platform: { randomId(): string }): string {
  return platform.randomId().slice(-10);
}

/** Adds up entries. Skips repeated notes, and entries that it cannot read. */
export function readEntries(entries: readonly string[]): StoredHistory {
  let history = fromSummary({});
  for (const [index, entry] of entries.entries()) {
    try {
      const parsed = JSON.parse(entry);
      if (Array.isArray(parsed)) for (const note of parsed) addNote(history, note);
      else if (index === 0) history = fromSummary(parsed);
    } catch {
      // A damaged entry must not stop a worker. The next summary drops it.
    }
  }
  return history;
}

/**
 * Returns one entry that stands for all of them, without old minutes and drains.
 *
 * @param id makes its beginning differ from that of every other entry.
 */
export function summarize(entries: readonly string[], id: string, wallNow: number): string {
  const { lastAt, totals, minutes, drains, writers } = readEntries(entries);
  const oldest = minuteAt(wallNow) - MAX_MINUTES;
  return JSON.stringify({
    id,
    lastAt,
    totals,
    minutes: [...minutes].filter(([minute]) => minute > oldest).slice(-MAX_MINUTES),
    drains: [...drains].slice(-MAX_DRAINS),
    writers: [...writers].slice(-MAX_WRITERS),
  });
}

/** Returns the number of a time's minute, counted from 1970. */
export function minuteAt(wallMs: number): number {
  return Math.floor(wallMs / MINUTE_MS);
}

/** Returns stored counts by name. Missing ones are 0. */
export function named<Name extends string>(
  names: readonly Name[],
  counts: readonly number[] | undefined,
): Record<Name, number> {
  const byName = {} as Record<Name, number>;
  for (const [index, name] of names.entries()) byName[name] = Number(counts?.[index]) || 0;
  return byName;
}

function fromSummary({ lastAt = 0, totals = [], minutes = [], drains = [], writers = [] }): StoredHistory {
  return { lastAt, totals, minutes: new Map(minutes), drains: new Map(drains), writers: new Map(writers) };
}

function addNote(history: StoredHistory, [writer, number, at, counts, drain]: Note): void {
  const { minutes, drains, writers } = history;
  if (![number, at, ...counts].every(Number.isFinite) || number <= (writers.get(writer) ?? 0)) return;
  setLast(writers, writer, number);
  history.lastAt = Math.max(history.lastAt, at);
  history.totals = sum(counts, history.totals);
  minutes.set(minuteAt(at), sum(counts, minutes.get(minuteAt(at))));
  if (Array.isArray(drain)) setLast(drains, writer, [at, drain]);
}

function sum(a: readonly number[], b: readonly number[] = []): number[] {
  return compact(COUNTS.map((_, index) => (a[index] ?? 0) + (b[index] ?? 0)));
}

function setLast<Value>(map: Map<string, Value>, key: string, value: Value): void {
  map.delete(key);
  map.set(key, value);
}
