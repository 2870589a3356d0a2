/**
 * Last chances: jobs that lost their worker before, in their fourth attempt or later, or with few attempts
 * left. The runner marks them.
 *
 * Such a job may be the one that kills its workers. So it runs with nothing else in hand. Then it takes no
 * other job with it, and no other job can use up its last attempt.
 *
 * A queue that claims a last chance joins `isolatedQueues`, and the first in that line has the worker to
 * itself. Other queues release the jobs that wait, and claim nothing. A last chance that has other jobs
 * beside it is released. When the worker holds nothing any more, the queue claims it again, alone. The queue
 * leaves the line when its last chances have run, or when another worker probably has them. A drain in which
 * nothing runs yet releases the other jobs instead.
 *
 * Between two last chances, another queue gets a time slice if it has stood still for a second, and for as
 * long as one of its jobs takes. All queues have to wait for that job.
 *
 * @module
 */

import type { HeldJob } from "./held_work.ts";
import type { QueueState } from "./queue_state.ts";
import { AT_ONCE } from "./times.ts";
import type { WorkerState } from "./worker_state.ts";

/** A queue stops waiting for its last chances after it claimed this many other jobs alone. */
const MAX_ISOLATION_MISSES = 16;
/** After last chances have run this long, the other queues may claim for as long, in milliseconds. */
const TIME_SLICE_MS = 1_000;

/** True if this job is the only one in hand and no claim can bring another. */
export function isOnlyHeldJob(job: HeldJob, worker: WorkerState<QueueState>): boolean {
  return worker.queues.every(
    (queue) =>
      queue.calls.size === 0 &&
      queue.requests.length === 0 &&
      queue.unansweredClaim === undefined &&
      queue.heldCount === (queue.lastChances[0] === job ? 1 : 0),
  );
}

/** Joins the line if a claim brought last chances. Call after each claim, with the number of its jobs. */
export function requestIsolation(queue: QueueState, got: number): void {
  const { isolatedQueues } = queue.worker;
  const isInLine = isolatedQueues.includes(queue);
  const came = queue.lastChances.length;
  if (came > 0 || got === 0) queue.timeSliceEndsAt = AT_ONCE;
  if (came > 0) {
    if (!isInLine) isolatedQueues.push(queue);
    queue.releasedLastChances = Math.max(0, queue.releasedLastChances - came);
    queue.isolationMisses = 0;
  } else if (isInLine) {
    queue.isolationMisses += 1;
    // Another worker probably has those that were released.
    if (got === 0 || queue.isolationMisses >= MAX_ISOLATION_MISSES) queue.releasedLastChances = 0;
  }
}

/** True if the queue has the worker to itself, but its last chances have run or are with another worker. */
export function canEndIsolation(queue: QueueState): boolean {
  const { worker, releasedLastChances } = queue;
  return worker.isolatedQueues[0] === queue && releasedLastChances === 0 && worker.holdsNoLease;
}

/** True if the queue has the worker to itself, and owes the others a time slice before its next claim. */
export function owesTimeSlice(queue: QueueState): boolean {
  const { worker } = queue;
  return worker.isolatedQueues[0] === queue && worker.isolatedMs >= TIME_SLICE_MS && worker.holdsNoLease;
}

/** Lets the queues outside the line claim for a moment, and moves the first queue to the line's end. */
export function giveTimeSlice(worker: WorkerState<QueueState>, now: number): void {
  const { isolatedQueues, queues } = worker;
  isolatedQueues.push(...isolatedQueues.splice(0, 1));
  for (const queue of queues) {
    if (isolatedQueues.includes(queue)) continue;
    queue.starvedMs += worker.isolatedMs;
    if (queue.starvedMs < (queue.claimSize.averageMs ?? 0)) continue;
    queue.starvedMs = 0;
    queue.timeSliceEndsAt = now + TIME_SLICE_MS;
    worker.pollAgain(queue.name);
  }
  worker.isolatedMs = 0;
}

export function timeSlicesEndAt({ queues }: WorkerState<QueueState>): number {
  return Math.max(...queues.map(({ takesJobs, timeSliceEndsAt }) => (takesJobs ? timeSliceEndsAt : AT_ONCE)));
}
