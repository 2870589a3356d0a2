/**
 * Kept ids: a job with an id has a record, and its id stays taken for a window after its end. That applies to
 * all such jobs with `keepIds`, and always to those with a key, which their id must remember.
 *
 * The job's producer decides that, and ends the job's uid with the window. All releases copy a uid
 * to each later message, so a worker needs no option. An ack leaves a note (see `tracking/results.ts`), and a
 * dead letter has the window's end in its record.
 *
 * @module
 */
import { SEED_HEADER } from "../../kit/core.ts";
import type { OutgoingJob } from "../enqueue/enqueue.ts";
import { mayKeepId, type ResolvedNatsOptions } from "../options.ts";
import { MAX_WINDOW_MS } from "../streams/dedupe_window.ts";

const BEFORE_WINDOW = "--";

export const IDS_NOT_KEPT =
  "A job has an id, but NATS can forget it while the job waits, or in a restart. A duplicate then runs too. Add ?keepIds=true to the NATS URL, or pass keepIds: true to NatsBroker. To accept such duplicates, set it to false";

/**
 * True if a new job's id can be kept. Eddy's own ids are not kept: a schedule's occurrence comes without
 * a window, and a workflow names a job after its seed.
 */
export function hasIdToKeep({ job, dedupeWindowMs }: OutgoingJob): boolean {
  return job.dedupe && !job.unique && dedupeWindowMs !== undefined && job.id !== job.headers[SEED_HEADER];
}

/** Returns the window of a new job that keeps its id, or else undefined. */
export function windowToKeep(options: ResolvedNatsOptions, one: OutgoingJob): number | undefined {
  return mayKeepId(options, one.job) && hasIdToKeep(one) ? one.dedupeWindowMs : undefined;
}

export function withKeptWindow(uid: string, windowMs: number | undefined): string {
  return windowMs === undefined ? uid : uid + BEFORE_WINDOW + Math.min(Math.ceil(windowMs), MAX_WINDOW_MS);
}

export function hasKeptId(uid: string): boolean {
  return uid.includes(BEFORE_WINDOW);
}

/** Returns how long a job's id stays taken after its end. Its verdict may ask for more than the window. */
export function keptIdMs(uid: string, askedMs?: number): number | undefined {
  const windowMs = Number(uid.split(BEFORE_WINDOW)[1]);
  return windowMs > (askedMs ?? 0) ? windowMs : askedMs;
}
