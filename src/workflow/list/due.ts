/**
 * The records that come due when the index needs a sweep. Most are named after their time, so that many runs
 * share one, and no later write puts it off.
 *
 * @module
 */
import type { QueueRecord, RecordWrite } from "../../broker.ts";

export const LIST_DUE_PREFIX = "list:due:";
export const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

/** Asks to look up the jobs of the entries between two places. */
export interface ListCheck {
  readonly after?: string;
  readonly before?: string;
  /** Default: all. `done` includes the cancelled runs. */
  readonly kind?: "unfinished" | "failed" | "done";
  /**
   * Only runs that can be gone without notice. A broker deletes a child with its parent. And without
   * `atomic`, an entry that a caller wrote last may have no run, as after a failed enqueue.
   */
  readonly onlyUnsure?: true;
  /** Records to delete if there is no entry. Without `atomic`, a late write or a crash can leave pointers. */
  readonly strays?: readonly string[];
  /** True once the check has found a job that still exists. */
  readonly hasFound?: boolean;
}

export const UNSURE_RUNS_CHECK: ListCheck = { kind: "unfinished", onlyUnsure: true };

/** Returns a check that covers only the entry at this place. */
export function checkAt(place: string, strays: readonly string[]): ListCheck {
  return { after: place.slice(0, -1), before: `${place}0`, strays };
}

/** Returns the record that asks for a check. Each check needs its own `id`. */
export function checkRecord(id: string, check: ListCheck, dueInMs: number): Omit<RecordWrite, "ifVersion"> {
  return { name: `${LIST_DUE_PREFIX}-${id}`, version: "1", value: JSON.stringify(check), dueInMs };
}

/** Returns the record for a sweep of the oldest runs, at the end of the period that includes `at`. */
export function sweepAt(at: number, now: number, periodMs = HOUR_MS): Omit<RecordWrite, "ifVersion"> {
  const dueAt = (Math.floor(at / periodMs) + 1) * periodMs;
  return {
    name: LIST_DUE_PREFIX + dueAt,
    version: "1",
    value: "",
    dueInMs: Math.max(0, Math.ceil(dueAt - now)),
  };
}

/** Returns the record for an `UNSURE_RUNS_CHECK` at the end of the day that includes `at`. */
export function dailyCheck(at: number, now: number): Omit<RecordWrite, "ifVersion"> {
  const write = sweepAt(at, now, 24 * HOUR_MS);
  return { ...write, name: `${write.name}c`, value: JSON.stringify(UNSURE_RUNS_CHECK) };
}

/** Returns 0 for a record that is not named after its time. */
export function dueAtInName({ name }: QueueRecord): number {
  return Number(/^\d+/.exec(name.slice(LIST_DUE_PREFIX.length))?.[0] ?? 0);
}
