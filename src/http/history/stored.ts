/**
 * Reports the history in the store, which has all workers.
 *
 * @module
 */

import { drainsOf, joinDrains, type PastDrain } from "../../worker/drain/past_drains.ts";
import { averageOf } from "../../worker/history/activity.ts";
import { COUNTS, MINUTE_MS, minuteAt, named, type StoredHistory } from "../../worker/history/entries.ts";
import type { HistoryReport } from "./in_memory.ts";

/**
 * Returns the last minutes and drains.
 *
 * @param stored the histories by queue.
 * @param queue the only queue that was asked for.
 */
export type ReportHistory = (
  stored: ReadonlyMap<string, StoredHistory>,
  minutes: number,
  queue?: string,
) => HistoryReport & {
  readonly drains: readonly PastDrain[];
  /** The broker's name, if it keeps no history. */
  readonly notKeptBy?: string | undefined;
};

/** Returns these many minutes up to `now`, and the last drains. Without a history it has no minutes. */
export function storedReport(
  stored: ReadonlyMap<string, StoredHistory>,
  minutes: number,
  now: number,
): ReturnType<ReportHistory> {
  const first = minuteAt(now) + 1 - minutes;
  const numbers = Array.from({ length: stored.size && minutes }, (_, index) => first + index);
  const zeros = numbers.map(() => 0);
  const unknown = numbers.map(() => null);
  return {
    from: stored.size === 0 ? now : first * MINUTE_MS,
    stepMs: MINUTE_MS,
    requests: zeros,
    queues: [...stored].map(([queue, history]) => {
      const rows = numbers.map((minute) => named(COUNTS, history.minutes.get(minute)));
      const count = (name: (typeof COUNTS)[number]): number[] => rows.map((row) => row[name]);
      return {
        queue,
        done: count("done"),
        retried: count("retried"),
        dead: count("dead"),
        lost: count("lost"),
        failedSteps: count("failedSteps"),
        blocked: count("blocked"),
        notUndone: count("notUndone"),
        waitMs: rows.map((row) => averageOf(row.waitMs, row.waits)),
        runMs: rows.map((row) => averageOf(row.runMs, row.runs)),
        claims: count("claims"),
        claimed: count("claimed"),
        renewals: count("renewals"),
        running: zeros,
        held: zeros,
        ready: unknown,
        delayed: unknown,
        deadLetters: unknown,
      };
    }),
    drains: joinDrains([...stored.values()].flatMap(drainsOf)),
  };
}
