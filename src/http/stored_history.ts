/**
 * Joins the history in the store, which has all workers, with what the app remembers of its own.
 *
 * @module
 */
import { averageOf } from "../history/activity.ts";
import { drainsOf, joinDrains, type PastDrain } from "../history/drains.ts";
import { COUNTS, MINUTE_MS, minuteAt, named, type StoredHistory } from "../history/entries.ts";
import type { Platform } from "../platform.ts";
import type { HistoryReport, PastDrains, QueueColumns, WorkerHistory } from "./history.ts";

export interface HistorySources {
  readonly platform: Platform;
  /** Undefined if no worker runs beside the app. */
  readonly history: WorkerHistory | undefined;
  readonly drains: PastDrains;
}

/**
 * Returns the last minutes and drains.
 *
 * @param stored the histories by queue. Without any, the report only has what the app remembers.
 * @param queue the only queue that was asked for.
 */
export function reportHistory(
  { platform, history, drains }: HistorySources,
  stored: ReadonlyMap<string, StoredHistory>,
  minutes: number,
  queue?: string,
): HistoryReport & { readonly drains: readonly PastDrain[] } {
  const own = history?.report(minutes, queue);
  const now = platform.wallNow();
  if (stored.size === 0)
    return { from: now, stepMs: MINUTE_MS, requests: [], queues: [], ...own, drains: drains.all };

  const all = [...stored.values()];
  const last = own === undefined ? minuteAt(now) : minuteAt(own.from) + own.requests.length - 1;
  // Beside a young worker, the report begins with the first minute of which anything is known.
  const known = own ? Math.min(minuteAt(own.from), ...all.map((one) => Math.min(...one.minutes.keys()))) : 0;
  const first = Math.max(known, last + 1 - minutes);
  const numbers = Array.from({ length: last + 1 - first }, (_, index) => first + index);
  const others = joinDrains(all.flatMap(drainsOf)).filter(
    (one) => !drains.all.some((ran) => isSame(ran, one)),
  );
  return {
    from: first * MINUTE_MS,
    stepMs: MINUTE_MS,
    requests: padded(own?.requests, numbers.length, 0),
    queues: [...stored].map(([name, one]) => ({
      queue: name,
      ...columnsOf(
        one,
        numbers,
        own?.queues.find((columns) => columns.queue === name),
      ),
    })),
    drains: joinDrains([...others, ...drains.all]),
  };
}

/** True if a stored drain is one that ran through this app, which has its whole report. */
function isSame(ran: PastDrain, { at, report }: PastDrain): boolean {
  // Both times are rounded.
  return report.jobs <= ran.report.jobs && at <= ran.at + 1 && at >= ran.at - ran.report.ms - 2;
}

function columnsOf(
  { minutes }: StoredHistory,
  numbers: readonly number[],
  own: QueueColumns | undefined,
): Omit<QueueColumns, "queue"> {
  const { length } = numbers;
  const rows = numbers.map((minute) => named(COUNTS, minutes.get(minute)));
  const count = (
    name: "done" | "retried" | "dead" | "lost" | "claims" | "claimed" | "renewals",
  ): number[] => {
    const column = rows.map((row) => row[name]);
    // The worker beside the app may not have written its last jobs yet.
    return column.with(-1, Math.max(column.at(-1) ?? 0, own?.[name].at(-1) ?? 0));
  };
  return {
    done: count("done"),
    retried: count("retried"),
    dead: count("dead"),
    lost: count("lost"),
    waitMs: rows.map((row) => averageOf(row.waitMs, row.waits)),
    runMs: rows.map((row) => averageOf(row.runMs, row.runs)),
    claims: count("claims"),
    claimed: count("claimed"),
    renewals: count("renewals"),
    running: padded(own?.running, length, 0),
    held: padded(own?.held, length, 0),
    ready: padded(own?.ready, length, null),
    delayed: padded(own?.delayed, length, null),
    deadLetters: padded(own?.deadLetters, length, null),
  };
}

/** Returns a column of this length, filled up at its start. */
function padded<T>(column: readonly T[] | undefined, length: number, filler: T): T[] {
  return [...Array<T>(length).fill(filler), ...(column ?? [])].slice(-length);
}
