/**
 * Finished jobs that are kept for a while. They have a table of their own, so that they slow down no claim.
 *
 * @module
 */
import { type Delivery, ENDED_KNOWN_MS, type KeepDone } from "../../../src/broker.ts";
import { inSlice } from "../admin/slices.ts";
import type { SqlRow } from "../connection/driver.ts";
import { forgetSeen, holdsId } from "../enqueue/ids.ts";
import { dueTime } from "./clock.ts";
import type { Tables } from "./statements.ts";

/** The number of old jobs that a request may delete on top of those it adds, so that they cannot pile up. */
const TRIM_PER_REQUEST = 8;

/** The text that replaces a job's saved one, or else the text to add to it. */
export type LastText = readonly [saved: string | null, added: string | null];

/** An acked job that had signals. Until that time, a further signal must get the result `ended`. */
export type Ended = { readonly id: string; readonly known_until: number };

/** The finished jobs that a request has added. */
export interface KeptDone {
  readonly added: number;
  /** The place of the last one. */
  readonly last: number;
  readonly most: number;
}

/**
 * Copies a job to the finished ones, where it replaces an earlier one with its id. Call it before the job's
 * row is removed.
 *
 * @param ended is the result of `closeMailbox`.
 */
export function keepDone(
  tables: Tables,
  seq: number,
  { forMs, most, result }: KeepDone,
  text: LastText,
  ended: Ended | undefined,
  now: number,
  before: KeptDone | undefined,
): KeptDone {
  // A kept job shows that it has ended, so its id needs rows of its own only if the job goes sooner.
  if (forMs < ENDED_KNOWN_MS) rememberEnded(tables, ended, now);
  const knownUntil = ended && forMs >= ENDED_KNOWN_MS ? ended.known_until : null;
  const row = tables.sql.keepDone.get(dueTime(now, forMs), now, ...text, result ?? null, knownUntil, seq);
  return { added: (before?.added ?? 0) + 1, last: Number(row?.place), most };
}

/** Lets signals learn that a job has ended, until its `known_until`. Returns the job. */
export function rememberEnded(
  { sql, queue }: Tables,
  job: SqlRow | undefined,
  now: number,
): SqlRow | undefined {
  if (typeof job?.known_until !== "number" || job.known_until <= now) return job;
  // One more than is added, so that they cannot pile up.
  forgetSeen(sql, now, 2);
  sql.see.run(queue, "ended", String(job.id), job.known_until, null);
  return job;
}

/** Forgets the job that is done and has this id, so that it is not taken for a newer one. */
export function forgetDone({ sql, queue }: Tables, id: string): void {
  sql.forgetDone.run(queue, id);
  sql.forgetSeen.run(queue, "ended", id);
}

/** Call after the ack of a job that is remembered. With `unique`, the next one may be waiting already. */
export function forgetIfFollowed(tables: Tables, delivery: Delivery): void {
  if (!holdsId(delivery) && tables.sql.holdersOfId.get(tables.queue, delivery.id) !== undefined)
    forgetDone(tables, delivery.id);
}

/** Deletes the oldest jobs that are past their time, or more than `most` places behind. */
export function trimDone(tables: Tables, { added, last, most }: KeptDone, now: number): void {
  for (const row of tables.sql.trimDone.all(last - most, now, tables.queue, added + TRIM_PER_REQUEST))
    rememberEnded(tables, row, now);
}

/** The finished jobs that a `clear` deletes: those up to the place `last`. */
export function countDone({ sql, queue }: Tables, now: number): { count: number; last: number } {
  const row = sql.countDone.get(now, queue);
  return { count: Number(row?.count), last: Number(row?.last) };
}

/** Deletes up to `rows` finished jobs. Returns how many, or 0 if none are left. */
export function clearDone(tables: Tables, last: number, now: number, rows: number): number {
  const { sql, queue } = tables;
  const get = (n: number) => rememberEnded(tables, sql.clearDone.get(n), now);
  return inSlice(sql.doneUpTo.all(queue, last, rows), { get });
}

/** Like `clearDone`, for the expired jobs. `trimDone` reaches them only when another job is kept. */
export function purgeDone({ sql, queue }: Tables, now: number, rows: number): number {
  return inSlice(sql.expiredDone.all(queue, now, rows), sql.clearDone);
}
