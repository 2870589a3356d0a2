/**
 * Kept ids: a job with a user's id has a record, and its id stays taken for a window after its end.
 *
 * The job's producer ends its uid with the window, and each later message has a copy of that uid. A stored
 * uid may have no window. An ack leaves a note (see `tracking/results.ts`), and a dead letter has the
 * window's end in its record.
 *
 * @module
 */

import { SEED_HEADER } from "../../kit/core.ts";
import type { OutgoingJob } from "../enqueue/enqueue.ts";
import { BEFORE_WINDOW } from "../messages/identity.ts";
import { MAX_WINDOW_MS } from "../streams/dedupe_window.ts";

/**
 * Returns the window of a new job that keeps its id, or else undefined. Eddy's own ids are not kept: a
 * schedule's occurrence comes without a window, and a workflow names a job after its seed.
 */
export function windowToKeep({ job, dedupeWindowMs }: OutgoingJob): number | undefined {
  return job.dedupe && !job.unique && job.id !== job.headers[SEED_HEADER] ? dedupeWindowMs : undefined;
}

export function withKeptWindow(uid: string, windowMs: number | undefined): string {
  return windowMs === undefined ? uid : uid + BEFORE_WINDOW + Math.min(Math.ceil(windowMs), MAX_WINDOW_MS);
}

/** Returns how long a job's id stays taken after its end. Its verdict may ask for more than the window. */
export function keptIdMs(uid: string, askedMs?: number): number | undefined {
  const windowMs = Number(uid.split(BEFORE_WINDOW)[1]);
  return windowMs > (askedMs ?? 0) ? windowMs : askedMs;
}
