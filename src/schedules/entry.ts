/**
 * A schedule as its record holds it: one line of JSON, and then the body of its jobs.
 *
 * @module
 */
import type { NewJob, QueueRecord, RawBody } from "../broker.ts";
import { toBytes } from "../define/body.ts";
import { type Pattern, SCHEDULE_HEADER, type StoredSchedule } from "../define/schedule.ts";
import { isJobId, storedId } from "../names.ts";
import { fromBase64, toBase64 } from "../util/base64.ts";

/** The part of a schedule that its author chooses. */
export interface ScheduleTemplate
  extends Pattern,
    Pick<StoredSchedule, "name" | "missed" | "version" | "priority" | "key">,
    Pick<NewJob, "body" | "headers"> {
  readonly skipsOverlap?: true | undefined;
  /** True if `start` is when the app was loaded. It is then no part of `version`. */
  readonly startsNow?: true | undefined;
}

/** Times are Unix milliseconds. */
export interface ScheduleEntry
  extends ScheduleTemplate,
    Pick<StoredSchedule, "at" | "last" | "isPaused" | "isResumed"> {
  /** False if it was created at run time. The two kinds may use the same name. */
  readonly isDeclared: boolean;
  /** True once a schedule that was created at run time has met a declared one of its name. */
  readonly hasNamesake?: true | undefined;
  /** When its times were last changed, or when it was removed. */
  readonly changedAt?: number | undefined;
  /** When someone last ran it outside its times. */
  readonly triggeredAt?: number | undefined;
  /** Its times before a change, while some of them still need their jobs. */
  readonly earlier?: (Pattern & { readonly until: number }) | undefined;
  /** True if it only keeps its position and its pause, in case it comes back. */
  readonly isRemoved?: true | undefined;
  /** True if it was stored as a job. That job may still be in the queue. */
  readonly wasJob?: true | undefined;
  /** Set if it is on its way to another broker, or has arrived there. It enqueues nothing here. */
  readonly moved?: "leaving" | "left" | undefined;
}

/** The ranges of record names. A semicolon sorts right after a colon. */
export const DECLARED_SCHEDULES = { after: "schedule:code:", before: "schedule:code;" } as const;
export const ALL_SCHEDULES = { after: "schedule:", before: "schedule;" } as const;

/** How long a schedule is remembered after it was removed from the code, in milliseconds. */
const REMEMBERED_MS = 30 * 86_400_000;

/** The most characters of a stored name. Ids and the names of records have 200, and add up to 29 to it. */
export const MAX_NAME_LENGTH = 170;

/** True if a text can be a schedule's name, as a user gives it. */
export function isScheduleName(name: string): boolean {
  const stored = storedId(name);
  return isJobId(stored) && stored.length <= MAX_NAME_LENGTH;
}

export function recordName({ name, isDeclared }: Pick<ScheduleEntry, "name" | "isDeclared">): string {
  return `schedule:${isDeclared ? "code" : "set"}:${name}`;
}

/** The reverse of {@linkcode recordName}. */
export function nameInRecord(record: string): string {
  return record.replace(/^schedule:\w+:/, "");
}

/** Returns the record that a declared schedule of the same name would have, for one created at run time. */
export function namesakeOf(record: string): string | undefined {
  const name = nameInRecord(record);
  return record === recordName({ name, isDeclared: false })
    ? recordName({ name, isDeclared: true })
    : undefined;
}

export function toValue({ body, ...head }: ScheduleEntry): string {
  const isText = typeof body === "string" && !body.includes("\0");
  const text = isText ? `t${body.toWellFormed()}` : `b${toBase64(toBytes(body))}`;
  return `${JSON.stringify(head)}\n${text}`;
}

export function readScheduleEntry({ value }: QueueRecord): ScheduleEntry {
  const end = value.indexOf("\n");
  const text = value.slice(end + 2);
  const body: RawBody = value[end + 1] === "t" ? text : fromBase64(text);
  return { ...JSON.parse(value.slice(0, end)), body };
}

/** Returns when a worker has to read the schedule next. Undefined for never. */
export function dueAtOf({ isRemoved, isPaused, moved, at }: ScheduleEntry): number | undefined {
  return isRemoved || isPaused || moved !== undefined ? undefined : at;
}

export function removed(entry: ScheduleEntry, now: number): ScheduleEntry {
  return { ...entry, body: "", headers: {}, isRemoved: true, changedAt: now };
}

export function isForgotten({ isRemoved, changedAt = 0 }: ScheduleEntry, now: number): boolean {
  return isRemoved === true && now - changedAt > REMEMBERED_MS;
}

/**
 * Returns the entry that stays when a user deletes a schedule.
 * One that was stored as a job needs it, or that job would bring the schedule back.
 */
export function deleted(entry: ScheduleEntry, now: number): ScheduleEntry | undefined {
  return entry.wasJob && { ...removed(entry, now), isPaused: undefined, moved: undefined };
}

/**
 * Returns the job for one of a schedule's times. Its id keeps out a second job for that time.
 *
 * Only a schedule with a namesake marks its ids. Otherwise a worker of the previous release would give the
 * same occurrence another id.
 */
export function toDueJob(
  {
    name,
    priority,
    key,
    body,
    headers,
    hasNamesake,
  }: Pick<ScheduleEntry, "name" | "priority" | "key" | "body" | "headers" | "hasNamesake">,
  at: number,
): NewJob {
  const { [SCHEDULE_HEADER]: _, ...own } = headers;
  const time = new Date(at).toISOString().replace(".000Z", "Z");
  const id = `${name}@${time}${hasNamesake ? ":set" : ""}`;
  return { id, body, headers: own, priority, delayMs: 0, dedupe: true, key };
}

export function hasSameTimes(a: Pattern, b: Pattern): boolean {
  return (
    a.every === b.every &&
    a.cron === b.cron &&
    a.timeZone === b.timeZone &&
    a.start === b.start &&
    a.end === b.end
  );
}

/** Returns a schedule with the pause of another copy. It goes on after the last occurrence of either. */
export function mergeEntries(own: ScheduleEntry, other: ScheduleEntry): ScheduleEntry {
  const merged = { ...own, isPaused: own.isPaused ?? other.isPaused };
  const { at, last, isResumed, earlier } = other;
  const isOtherRight = last === own.last ? at < own.at : (last ?? 0) > (own.last ?? 0);
  return isOtherRight && hasSameTimes(own, other) ? { ...merged, at, last, isResumed, earlier } : merged;
}
