/**
 * Numbers, times and texts as people read them.
 *
 * @module
 */

import type { QueueRules } from "../../../broker.ts";
import type { ListedJob } from "../../../producer/shown_job.ts";
import { timeSpan } from "../../../util/duration_text.ts";

const WHOLE = new Intl.NumberFormat("en");
const SHORT = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
const FEW_DIGITS = new Intl.NumberFormat("en", { maximumSignificantDigits: 2 });

/** Returns a count: `1,204`, and from 100,000 on `123K`. */
export function count(value: number): string {
  return value < 100_000 ? WHOLE.format(value) : SHORT.format(value);
}

/** Returns a count with its noun: `1 job`, `12 jobs`. */
export function counted(value: number, noun: string): string {
  return `${WHOLE.format(value)} ${noun}${value === 1 ? "" : "s"}`;
}

/** Returns how many wait: `1 job waits`, `12 jobs wait`. */
export function waiting(value: number, noun: string): string {
  return `${counted(value, noun)} wait${value === 1 ? "s" : ""}`;
}

/** Returns an average or a rate: `0.07`, `4.2`, `412`. */
export function average(value: number): string {
  return value >= 10 ? count(Math.round(value)) : FEW_DIGITS.format(value);
}

const SECOND = 1_000;

/** Like `timeSpan`, with the fractions of a millisecond. */
export function duration(ms: number): string {
  return ms < 1 ? `${FEW_DIGITS.format(Math.max(0, ms))} ms` : timeSpan(ms);
}

/** Returns a job's attempts: `1 attempt`, or `5 attempts in 9 s` for a dead letter that has used them up. */
export function attemptsText({ attempts, triedMs }: Pick<ListedJob, "attempts" | "triedMs">): string {
  return counted(attempts, "attempt") + (triedMs === undefined ? "" : ` in ${duration(triedMs)}`);
}

/** Returns how far a time is from now: `3 min ago`, `in 2 h`. */
export function fromNow(at: number, now = Date.now()): string {
  const ms = at - now;
  if (Math.abs(ms) < SECOND) return "now";
  return ms < 0 ? `${duration(-ms)} ago` : `in ${duration(ms)}`;
}

const TIME = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const DATE_AND_TIME = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeStyle: "medium" });

/** The last time that a date can have. A job whose delay is endless is due later. */
const LAST_TIME = 8.64e15;

/** Returns a time as the attribute `datetime` has it. */
export function isoTime(at: number): string {
  return new Date(Math.min(at, LAST_TIME)).toISOString();
}

/** Returns a time of today as `16:47:12`, and others with their date. */
export function clock(at: number, now = Date.now()): string {
  const isToday = new Date(at).toDateString() === new Date(now).toDateString();
  return (isToday ? TIME : DATE_AND_TIME).format(Math.min(at, LAST_TIME));
}

/** Returns a time as `6 Jan, 09:00 Asia/Tokyo`. The default zone is the browser's. */
export function zonedTime(at: number, timeZone?: string, now = Date.now()): string {
  const date = new Date(Math.min(at, LAST_TIME));
  const format = new Intl.DateTimeFormat("en-GB", {
    timeZone,
    year: date.getFullYear() === new Date(now).getFullYear() ? undefined : "numeric",
    month: "short",
    day: "numeric",
    hour: "2-digit",
    minute: "2-digit",
    second: date.getSeconds() === 0 ? undefined : "2-digit",
  });
  return `${format.format(date)} ${timeZone ?? format.resolvedOptions().timeZone}`;
}

/** Returns a time of any day as `16:47:12`. */
export function timeOfDay(at: number): string {
  return TIME.format(Math.min(at, LAST_TIME));
}

/** Matches control characters and those that hide or reorder text, except newline, tab and the joiner. */
const INVISIBLE = /[^\P{Cc}\n\t]|[^\P{Cf}\u200d]/gu;

/** Returns a text with its invisible characters made visible. Otherwise it could pretend to be another. */
export function visible(text: string): string {
  return text.replace(INVISIBLE, (character) => {
    const code = character.codePointAt(0) ?? 0;
    return code < 0x20 ? String.fromCharCode(0x2400 + code) : `\\u{${code.toString(16)}}`;
  });
}

/** Returns the first line of a text, at most `most` characters of it. */
export function firstLine(text: string, most = 200): string {
  const line = text.slice(0, most + 1).split("\n", 1)[0] ?? "";
  return visible(line.length > most ? `${line.slice(0, most)}…` : line);
}

export function capital(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** Removes the prefix `Error: `, which most errors have. */
export function withoutName(error: string): string {
  return error.replace(/^Error: /, "");
}

/** Returns limits as a sentence without its full stop. */
export function rulesText({ running, rate, perKey }: QueueRules): string {
  const parts: string[] = [];
  if (running !== undefined) parts.push(`${counted(running, "job")} at the same time`);
  if (rate !== undefined) parts.push(`${counted(rate.jobs, "job")} in ${duration(rate.perMs)}`);
  if (perKey !== undefined) {
    const { ordered = false, ...rest } = perKey;
    const own = rulesText(rest);
    parts.push(`for each key ${[own, ordered ? "one by one in order" : ""].filter(Boolean).join(", ")}`);
  }
  return parts.join(", ");
}
