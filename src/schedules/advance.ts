/**
 * Decides which jobs a schedule enqueues now, and when it is due again.
 *
 * @module
 */
import type { StoredSchedule } from "../define/schedule.ts";
import type { ScheduleEntry } from "./entry.ts";
import { type Times, timesOf } from "./times.ts";

/** Runs that are later than this were missed, in milliseconds. Long enough for a lease to expire. */
export const LATE_MS = 60_000;
/**
 * A schedule may be this early, in milliseconds, because clocks differ a little. One that is earlier waits
 * again.
 */
const EARLY_MS = 100;

type Position = StoredSchedule & Pick<ScheduleEntry, "earlier">;

interface Advanced<T> {
  /** When the jobs to enqueue were due, in Unix milliseconds. */
  readonly runs: readonly number[];
  /** When the first occurrence without a job so far is or was due. Undefined during a pause. */
  readonly first?: number;
  /** The next occurrence. Undefined if the schedule is never due again. */
  readonly next: T | undefined;
}

/**
 * Returns the runs that are due, and the next occurrence of the schedule.
 *
 * Each run is due by itself as long as a worker came within a minute. So none is left out when a worker
 * crashes. After a longer gap, `missed` decides.
 *
 * @param now Unix milliseconds.
 * @param most The most runs to return. The next occurrence continues with the others.
 */
export function advance<T extends Position>(schedule: T, now: number, most: number): Advanced<T> {
  if (schedule.isPaused) return { runs: [], next: schedule };
  const { isResumed, earlier } = schedule;
  const times = timesAcrossChange(schedule);
  const first = isResumed ? times.next(schedule.at) : schedule.at;
  const until = Math.max(now, Math.min(first, now + EARLY_MS));

  let runs: number[] = [];
  let at = first;
  if (now - first > LATE_MS && schedule.missed !== "all") {
    const latest = times.latest(now);
    if (schedule.missed === "once" || now - latest <= LATE_MS) runs = [latest];
    at = times.next(now);
  } else {
    for (; at <= until && runs.length < most; at = times.next(at)) runs.push(at);
  }
  const next = {
    ...schedule,
    at,
    last: runs.at(-1) ?? schedule.last,
    isResumed: undefined,
    earlier: earlier && at <= earlier.until ? earlier : undefined,
  };
  return { runs, first, next: at === Number.POSITIVE_INFINITY ? undefined : next };
}

/** Returns a schedule's old times up to its last change, and its new ones after that. */
function timesAcrossChange({ earlier, ...pattern }: Position): Times {
  const times = timesOf(pattern);
  if (earlier === undefined) return times;
  const old = timesOf(earlier);
  const { until } = earlier;
  return {
    next: (after) => (old.next(after) <= until ? old.next(after) : times.next(Math.max(after, until))),
    latest: (now) => (times.latest(now) > until ? times.latest(now) : old.latest(Math.min(now, until))),
  };
}
