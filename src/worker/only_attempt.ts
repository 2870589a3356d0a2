/**
 * Keeps a handler with `maxAttempts: 1` from running twice. A stop or a drain's end usually costs no attempt,
 * but an only attempt counts once it has begun.
 *
 * @module
 */
import type { Job } from "../define/job.ts";
import type { QueueHandler } from "../define/queue.ts";
import type { Outcome } from "../job/running/outcome.ts";
import type { ActiveCall } from "./active_call.ts";
import type { ActiveJob } from "./active_job.ts";

type Callback = QueueHandler["callback"];

/**
 * Wraps the callback, so that it sets `call.onlyAttempts` when the handler begins.
 * If a context or `around` ends the call before that, no attempt has begun.
 */
export function notingOnlyAttempts(callback: Callback, call: ActiveCall): Callback {
  call.onlyAttempts = new Set();
  const begin = (jobs: readonly Job[], handle: () => unknown): unknown => {
    // The worker has given up on this call and its jobs are back in their queue, so they would run twice.
    if (call.isOver) return undefined;
    call.onlyAttempts = new Set(jobs);
    return handle();
  };
  return callback.kind === "single"
    ? { ...callback, handler: (job: Job) => begin([job], () => callback.handler(job)) }
    : { ...callback, handler: (jobs: readonly Job[]) => begin(jobs, () => callback.handler(jobs)) };
}

/** Returns a failure instead of an interruption that would let the job run again. */
export function countingOnlyAttempt(call: ActiveCall, job: ActiveJob, outcome: Outcome): Outcome {
  if (call.onlyAttempts === undefined) return outcome;
  const counts = call.onlyAttempts.has(job);
  if (outcome.kind === "ignored" && outcome.timeout === undefined)
    return { ...outcome, isFree: !counts && job.canRetryFree };
  if (outcome.kind !== "interrupted" || !counts) return outcome;
  const why = job.abortReason?.message ?? "Another job of its batch was aborted";
  const error = new Error(`The job was interrupted in its only attempt, and may have acted. ${why}`);
  return { kind: "threw", error };
}
