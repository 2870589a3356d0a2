/**
 * Completes the history at the end of a drain. Usually its last verdicts have carried everything.
 *
 * @module
 */

import type { DrainBudget } from "../../loop/budget/budget.ts";
import type { Platform } from "../../platform.ts";
import { settledWithin } from "../../util/async.ts";
import type { HistoryRecorder } from "../history_recorder.ts";
import type { DrainReport } from "./report.ts";

/** The longest time that a drain waits for its last notes, in milliseconds. */
const FLUSH_WAIT_MS = 2_000;

/** Sends what the store lacks, as far as the budget allows. Returns the report with those requests. */
export async function recordEnd(
  recorders: readonly HistoryRecorder[],
  report: DrainReport,
  budget: DrainBudget,
  platform: Platform,
): Promise<DrainReport> {
  const { stopped } = report;
  for (const recorder of recorders) recorder.warnOfRefusedEnds();
  const busy = recorders.filter(({ isBehind, notedEnd }) => isBehind || notedEnd !== undefined);
  // One queue with the right reason is enough, because readers prefer every other reason to "empty".
  let due = busy.filter(
    ({ isBehind, notedEnd }) => isBehind || (notedEnd !== stopped && notedEnd !== "empty"),
  );
  if (due.length === 0 && !busy.some(({ notedEnd }) => notedEnd === stopped)) due = busy.slice(0, 1);

  const affordable = due.filter((_, index) => !budget.isRemote || budget.hasRequests(index + 1));
  const withinMs = Math.min(FLUSH_WAIT_MS, budget.overAt - platform.now());
  if (affordable.length === 0 || withinMs <= 0) return report;
  await settledWithin(platform, withinMs, Promise.all(affordable.map((one) => one.flush(stopped))));
  return { ...report, requests: budget.requests, ms: Math.floor(budget.elapsedMs) };
}
