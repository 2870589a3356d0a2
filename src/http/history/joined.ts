/**
 * Joins the history in the store with what an app in a process remembers of its own.
 *
 * @module
 */

import type { Platform } from "../../platform.ts";
import { joinDrains } from "../../worker/drain/past_drains.ts";
import { minuteAt } from "../../worker/history/entries.ts";
import type { PastDrains, QueueColumns, WorkerHistory } from "./in_memory.ts";
import { type ReportHistory, storedReport } from "./stored.ts";

/** @param history is undefined if no worker runs beside the app. */
export function joinedHistory(
  platform: Platform,
  drains: PastDrains,
  history?: WorkerHistory,
): ReportHistory {
  return (stored, minutes, queue) => {
    const own = history?.report(minutes, queue);
    let length = minutes;
    let now = platform.wallNow();
    if (own !== undefined) {
      if (stored.size === 0) return { ...own, drains: drains.all };
      now = own.from + (own.requests.length - 1) * own.stepMs;
      // Beside a young worker, the report begins with the first minute of which anything is known.
      const firsts = [...stored.values()].map((one) => Math.min(...one.minutes.keys()));
      length = Math.min(minutes, minuteAt(now) + 1 - Math.min(minuteAt(own.from), ...firsts));
    }
    const report = storedReport(stored, length, now);
    const others = report.drains.filter((one) => !drains.has(one));
    return {
      ...report,
      requests: padded(own?.requests ?? [], report.requests.length, 0),
      queues: report.queues.map((all) =>
        joined(
          all,
          own?.queues.find((one) => one.queue === all.queue),
        ),
      ),
      drains: joinDrains([...others, ...drains.all]),
    };
  };
}

function joined(all: QueueColumns, own: QueueColumns | undefined): QueueColumns {
  if (own === undefined) return all;
  const { length } = all.done;
  // The worker beside the app may not have written its last jobs yet.
  const counts = (
    [
      "done",
      "retried",
      "dead",
      "lost",
      "failedSteps",
      "blocked",
      "notUndone",
      "claims",
      "claimed",
      "renewals",
    ] as const
  ).map((name) => [name, all[name].with(-1, Math.max(all[name].at(-1) ?? 0, own[name].at(-1) ?? 0))]);
  return {
    ...all,
    ...Object.fromEntries(counts),
    running: padded(own.running, length, 0),
    held: padded(own.held, length, 0),
    ready: padded(own.ready, length, null),
    delayed: padded(own.delayed, length, null),
    deadLetters: padded(own.deadLetters, length, null),
  };
}

/** Returns a column of this length, filled up at its start. */
function padded<T>(column: readonly T[], length: number, filler: T): T[] {
  return [...Array<T>(length).fill(filler), ...column].slice(-length);
}
