/**
 * Returns when schedules are due: intervals, and cron expressions with time zones.
 *
 * @module
 */

import { Cron, CronPattern } from "croner";
import type { Pattern } from "../define/schedule.ts";
import { parseDuration } from "../util/parse_duration.ts";

/** The due times of a schedule, in Unix milliseconds. */
export interface Times {
  /** Returns the first one after this time, or `Infinity` if there is none. */
  next(after: number): number;
  /** Returns the last one up to this time, or `-Infinity` if there is none. */
  latest(until: number): number;
}

const UNITS = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;

/** A whole number of seconds, minutes, hours or days. */
export type Interval = `${number}${keyof typeof UNITS}`;

/**
 * Returns a duration in the form that is stored, which workers of every version read: `90m` for `1h30m`.
 * Returns undefined if it has no such form.
 */
export function toInterval(text: string): Interval | undefined {
  const ms = parseDuration(text);
  const forms = Object.entries(UNITS).map(([unit, size]) => `${ms / size}${unit}`);
  return [...forms, text].findLast((form): form is Interval => intervalMs(form) !== undefined);
}

/** Returns a stored interval in milliseconds, or undefined if it is malformed. */
function intervalMs(text: string): number | undefined {
  return /^[1-9]\d{0,5}[smhd]$/.test(text) ? parseDuration(text) : undefined;
}

/**
 * Returns the due times of a schedule. Those of an interval are its multiples since 1970, so that all workers
 * agree on them.
 *
 * @throws {Error} if the cron expression or the time zone is invalid.
 */
export function timesOf(pattern: Pattern): Times {
  const { start = -Infinity, end = Infinity } = pattern;
  const times = allTimesOf(pattern);
  const within = (at: number, otherwise: number): number => (at >= start && at <= end ? at : otherwise);
  return {
    next: (after) => within(times.next(Math.max(after, start - 1)), Infinity),
    latest: (until) => within(times.latest(Math.min(until, end)), -Infinity),
  };
}

function allTimesOf({ every, cron, timeZone = "UTC", start = 0 }: Pattern): Times {
  if (cron === undefined) {
    const ms = intervalMs(every ?? "");
    if (ms === undefined) throw new Error(`invalid interval "${every}"`);
    const latest = (until: number) => start + Math.floor((until - start) / ms) * ms;
    return { latest, next: (after) => latest(after) + ms };
  }
  const expression = timeZone === "UTC" ? cron : forClockChanges(cron);
  const pattern = new Cron(expression, {
    timezone: timeZone,
    mode: "5-or-6-parts",
    fixedTimeRule: "no-wildcard",
    paused: true,
  });
  return {
    next: (after) => pattern.nextRun(new Date(after))?.getTime() ?? Number.POSITIVE_INFINITY,
    latest: (until) => pattern.previousRuns(1, new Date(until + 1))[0]?.getTime() ?? Number.NEGATIVE_INFINITY,
  };
}

/**
 * Returns the expression with its times as lists, or with `*` for all 24 hours. When clocks change, croner runs
 * each listed time once, but skips or repeats the times of an expression with a step or a `*`.
 */
function forClockChanges(cron: string): string {
  const fields = cron.trim().split(/\s+/);
  if (fields.length < 5) return cron;
  const { second, minute, hour } = new CronPattern(cron);
  const list = (flags: number[]): string => flags.flatMap((isSet, value) => (isSet ? value : [])).join();
  return [list(second), list(minute), hour.every(Boolean) ? "*" : list(hour), ...fields.slice(-3)].join(" ");
}
