/**
 * The subjects of delayed jobs. Each job has its own, which no consumer delivers, so none is claimed early.
 *
 * A short subject ends in `later.DUE.LEVEL.X`. A sorted one has `later.DIGITS.KIND` before that end. Its digits
 * are the due time in base 4, one for each token, so a few filters match all jobs that are due by some time.
 * They count down, because the server can leave out the start of a sorted list, but not its end.
 *
 * New jobs get sorted subjects. Stored jobs may have short ones.
 *
 * @module
 */
import type { Priority } from "../../../src/broker.ts";
import { type Level, levelOf, priorityOf } from "../../kit/levels.ts";

export const SHORT_TAILS = ".later.*.*.*";
export const SORTED_TAILS = ".later.*.*.*.>";

/** Enough for the milliseconds until the year 2109. Later jobs share the last number. */
const DIGITS = 21;
const LATER = /\.later\.(\d{13,16})\.(high|normal|low)\.[^.]+$/;

/** Whether a job has a record. A search by id reads only the plain ones. */
type Kind = "plain" | "tracked";

export interface DueTime {
  /** Unix milliseconds of the server's clock. */
  readonly dueAt: number;
  readonly level: Level;
}

/**
 * Returns the end of a delayed job's subject.
 *
 * @param unique distinguishes jobs that are due at the same time.
 */
export function laterTail({ dueAt, level }: DueTime, unique: string, isTracked = false): string {
  const kind: Kind = isTracked ? "tracked" : "plain";
  const tail = `.later.${String(dueAt).padStart(13, "0")}.${priorityOf(level)}.${unique}`;
  return `.later.${digitsOf(dueAt).join(".")}.${kind}${tail}`;
}

/** Returns undefined for the subject of anything but a delayed job. */
export function parseLater(subject: string): DueTime | undefined {
  const match = LATER.exec(subject);
  return match === null ? undefined : { dueAt: Number(match[1]), level: levelOf(match[2] as Priority) };
}

/** Begins `unique` for a job that waits for its key's rate. */
export const PACED = "paced=";

export function isPacedSubject(subject: string): boolean {
  return subject.startsWith(PACED, subject.lastIndexOf(".") + 1);
}

/** Returns the first digits of the periods that together cover all times before this one. */
export function periodsBefore(time: number): string[][] {
  return digitsOf(time).flatMap((digit, at, digits) =>
    ["1", "2", "3"].filter((one) => one > digit).map((one) => [...digits.slice(0, at), one]),
  );
}

/** Returns the end of a filter for the sorted subjects of a period. No digits stand for all times. */
export function periodTails(
  digits: readonly string[],
  { level, kind }: { level?: Level; kind?: Kind } = {},
): string {
  const time = Array.from({ length: DIGITS }, (_, at) => digits[at] ?? "*").join(".");
  return `.later.${time}.${kind ?? "*"}.later.*.${level === undefined ? "*" : priorityOf(level)}.*`;
}

export function digitsOf(time: number): string[] {
  return [
    ...Math.max(0, 4 ** DIGITS - 1 - time)
      .toString(4)
      .padStart(DIGITS, "0"),
  ];
}
