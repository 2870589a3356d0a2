/**
 * Finds the job that a token opens. Other jobs with its id may be another user's.
 *
 * A token has the mark of the job that had the id when it was signed. If there was no such job, the token
 * opens only one that is enqueued within five seconds.
 *
 * @module
 */
import type { PeekedJob } from "../../broker.ts";
import { LISTED_HEADER } from "../../define/checked.ts";
import { ALL_STATES } from "../../port/states.ts";
import { type Find, lastActive } from "../shared_ids.ts";

/** How long after its token a job may appear, in milliseconds. Its enqueue may still be in flight. */
const APPEARS_WITHIN_MS = 5_000;
/** The mark in a token that never leaves the server. */
export const ANY_JOB = "*";

type Marked = Pick<PeekedJob, "headers" | "enqueuedAt">;

/** Returns a text that stays the same for a job's whole life. A restarted run keeps its headers. */
export function markOf({ headers, enqueuedAt }: Marked): string {
  return headers[LISTED_HEADER] ?? String(enqueuedAt);
}

/** True if nobody has seen the job of a token yet, and it is worth waiting for. */
export function mayStillAppear(mark: string | undefined, issuedAt: number, now: number): boolean {
  return (mark === undefined || mark === ANY_JOB) && now < issuedAt + APPEARS_WITHIN_MS;
}

/** True if a token with this mark and time opens the job. */
export function isOwn(job: Marked, mark: string | undefined, issuedAt: number): boolean {
  return mark === undefined ? job.enqueuedAt <= issuedAt + APPEARS_WITHIN_MS : markOf(job) === mark;
}

/** Returns the job that a token opens. */
export async function findOwn(
  find: Find,
  mark: string | undefined,
  issuedAt: number,
): Promise<PeekedJob | undefined> {
  const shown = await lastActive(find);
  if (shown === undefined || mark === ANY_JOB || isOwn(shown, mark, issuedAt)) return shown;
  // Another job may hide it, as a running job with `unique` hides its successor.
  const others = await Promise.all(ALL_STATES.map((state) => find([state], { newestFirst: true })));
  return others.find((job) => job && isOwn(job, mark, issuedAt));
}
