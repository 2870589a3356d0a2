/**
 * Cancels one job or run by its id.
 *
 * @module
 */
import { AFTER_HEADER, type FullQueue, type JobState } from "../broker.ts";
import { UNIQUE_HEADER } from "../define/checked.ts";
import type { FullTarget } from "../job/control_target.ts";
import { storedId } from "../names.ts";
import { isUnfinished, UNFINISHED } from "../port/states.ts";
import type { Cancellation } from "../workflow/cancellation.ts";
import { type ChangedJob, cancelRun } from "../workflow/control.ts";

/** Asks a run to end, or else deletes the plain jobs of the id. */
export async function cancelJob(
  target: FullTarget,
  id: string,
  cancellation?: Cancellation,
): Promise<ChangedJob> {
  const changed = target.isWorkflow === false ? undefined : await cancelRun(target, id, cancellation);
  return changed ?? { was: await cancelId(target.queue, storedId(id)) };
}

/** Deletes every unfinished job with this stored id, or else a dead letter. Returns the first one's state. */
async function cancelId(queue: FullQueue, id: string): Promise<JobState | undefined> {
  return queue.cancelsAll ? queue.cancel(id, { all: true }) : cancelOneByOne(queue, id);
}

/**
 * Does the same for a broker that deletes one job at a time. The first deletion may free the id for a new job.
 * So a lookup comes first, and later jobs than the one that it finds stay. Both times are the broker's.
 */
async function cancelOneByOne(queue: FullQueue, id: string): Promise<JobState | undefined> {
  const last = await queue.find(id, UNFINISHED.toReversed(), { newestFirst: true });
  const was = await queue.cancel(id);
  // A job with `unique` frees its id when it begins. The lookup may have shown it instead of its successor.
  let successors = last && UNIQUE_HEADER in last.headers && last.attempts > 0 ? 1 : 0;
  for (let ended = was; last && isUnfinished(ended); ended = await queue.cancel(id)) {
    const next = await queue.find(id, UNFINISHED, { isFurther: true });
    // A group's final job can wait while the id is taken, so it may be older than this call.
    const isLater = next && next.enqueuedAt > last.enqueuedAt && !(AFTER_HEADER in next.headers);
    if (next === undefined || (isLater && --successors < 0)) break;
  }
  return was;
}
