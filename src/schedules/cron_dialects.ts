/**
 * Checks a cron expression, and translates those of other schedulers for the error's advice.
 *
 * @module
 */

import { timesOf } from "./times.ts";

/** Any time will do: it is only used to check that an expression is ever due. */
const SOME_TIME = 1_800_000_000_000;
/** The last second, minute, hour, day and month. Schedulers disagree on the last weekday. */
const LAST_VALUES = [59, 59, 23, 31, 12];
const WEEKDAYS = ["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"];
const HAS_YEAR = "its last field is a year";

/** Returns why an expression is refused and what to write instead, or undefined if it can be used. */
export function cronMistake(expression: string): string | undefined {
  const given = String(expression).trim().split(/\s+/);
  const timeZone = /^(?:CRON_)?TZ=(.+)/.exec(given[0]!)?.[1];
  const fields = given.slice(timeZone === undefined ? 0 : 1);
  const why = hasYear(fields) ? HAS_YEAR : whyNeverDue(expression);
  return why && (otherDialectAdvice(fields, timeZone) ?? `${why}. Expected one such as "0 3 * * *"`);
}

export function isTimeZone(name: unknown): boolean {
  try {
    return typeof name === "string" && Boolean(new Intl.DateTimeFormat("en", { timeZone: name }));
  } catch {
    return false;
  }
}

function whyNeverDue(cron: string): string | undefined {
  try {
    return timesOf({ cron }).next(SOME_TIME) === Number.POSITIVE_INFINITY ? "it is never due" : undefined;
  } catch (error) {
    return error instanceof Error ? error.message.replace(/^\w+: /, "") : "it is malformed";
  }
}

/**
 * EventBridge's daily `0 12 * * ? *` has six fields, so it would pass for an hourly one with seconds.
 * A `?` stands only for the day or the weekday, so its place shows that a year follows.
 */
function hasYear(fields: readonly string[]): boolean {
  if (fields.length !== 6) return fields.length === 7;
  return fields.at(-2) === "?" || fields.at(-4) === "?" || /^\d{4}\b/.test(fields.at(-1)!);
}

/** Says how to write a year, `TZ=…` or `0/15`. Returns undefined if that would be refused too. */
function otherDialectAdvice(fields: readonly string[], timeZone: string | undefined): string | undefined {
  const year = hasYear(fields) ? fields.at(-1) : undefined;
  const cron = (year === undefined ? fields : withoutYear(fields))?.map(withRanges).join(" ");
  if (cron === undefined || whyNeverDue(cron) !== undefined || !isTimeZone(timeZone ?? "UTC"))
    return undefined;
  const write = `Write "${cron}"${timeZone === undefined ? "" : `, and pass { timeZone: "${timeZone}" }`}`;
  if (year === "*") return `${HAS_YEAR}. ${write}`;
  if (year !== undefined) return `${HAS_YEAR}, which belongs in the options start and end. ${write}`;
  return `${timeZone === undefined ? "a step needs a range" : "the time zone is an option"}. ${write}`;
}

/**
 * EventBridge and Quartz, which need a `?`, count Sunday as 1. Returns undefined if a weekday's number may
 * come from another scheduler.
 */
function withoutYear(fields: readonly string[]): string[] | undefined {
  const written = fields.at(-2)!;
  const weekday = written.replace(/(?<=^|[,-])[1-7](?!\d)|^L$/g, (day) =>
    day === "L" ? "SAT" : WEEKDAYS[Number(day) - 1]!,
  );
  if (weekday !== written && !fields.includes("?")) return undefined;
  return [...fields.slice(0, -2), weekday].map((field) => (field === "?" ? "*" : field));
}

function withRanges(field: string, index: number, { length }: readonly string[]): string {
  const last = LAST_VALUES[index + 6 - length];
  return last === undefined ? field : field.replace(/(?<=^|,)\w+(?=\/)/g, `$&-${last}`);
}
