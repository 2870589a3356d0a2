/**
 * The counts of the last ten minutes or so, which drains keep in their note without a history. Pure.
 *
 * They are no running totals. Of two drains that overlap, the later note lacks the counts of the other. A total
 * would then fall, and Prometheus would take all of it for new work.
 *
 * @module
 */
import type { QueueCounters } from "../events.ts";
import { compact, MINUTE_MS } from "../history/entries.ts";

/** The names of the counts, in their stored order. */
export const RECENT_COUNTS = ["started", "retried", "dead", "lost", "failedSteps"] as const;

/** A queue's counts in the period that begins at this Unix time. */
export type RecentRow = readonly [queue: string, from: number, counts: readonly number[]];

const PERIOD_MS = 3 * MINUTE_MS;
/**
 * With a longer window, a single failure would count for long enough to fire the alert `EddyManyFailures`.
 */
const WINDOW_MS = 4 * PERIOD_MS;
const MAX_ROWS = 200;

/** Returns the stored rows that still count. */
export function recentRows(stored: unknown, wallNow: number): RecentRow[] {
  if (!Array.isArray(stored)) return [];
  return stored.filter((row) => Array.isArray(row?.[2]) && wallNow - row[1] < WINDOW_MS);
}

/** Returns the rows with the counts of a drain's queues added, newest last. */
export function withDrain(
  rows: readonly RecentRow[],
  queues: readonly { readonly queue: string; readonly counters: QueueCounters }[],
  wallNow: number,
): RecentRow[] {
  const from = wallNow - (wallNow % PERIOD_MS);
  const own = queues.map(
    ({ queue, counters }): RecentRow => [queue, from, RECENT_COUNTS.map((name) => counters[name])],
  );
  const current = [...sumsByQueue([...rows.filter((row) => row[1] === from), ...own])]
    .filter(([, counts]) => counts.some(Boolean))
    .map(([queue, counts]): RecentRow => [queue, from, compact(counts)]);
  return [...rows.filter((row) => row[1] !== from), ...current].slice(-MAX_ROWS);
}

export function sumsByQueue(rows: readonly RecentRow[]): Map<string, number[]> {
  const sums = new Map<string, number[]>();
  for (const [queue, , counts] of rows) {
    const before = sums.get(queue);
    sums.set(
      queue,
      RECENT_COUNTS.map((_, index) => (before?.[index] ?? 0) + (Number(counts[index]) || 0)),
    );
  }
  return sums;
}
