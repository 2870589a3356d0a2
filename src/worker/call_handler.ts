/**
 * Calls a handler, and finds out how it ended for each of its jobs.
 *
 * @module
 */
import type { BodyFault } from "../define/body.ts";
import type { Job } from "../define/job.ts";
import type { Around } from "../define/options.ts";
import type { QueueHandler } from "../define/queue.ts";
import { JobCancelledError, WorkerStoppedError } from "../errors.ts";
import type { Outcome } from "../job/running/outcome.ts";
import { isPermanent } from "../job/running/permanent_errors.ts";
import type { Run } from "../loop/records.ts";
import type { Platform } from "../platform.ts";
import { isPromise } from "../util/async.ts";
import type { ActiveJob } from "./active_job.ts";
import { outcomeAfterAbort } from "./interruptions.ts";
import { outcomeOfInvalid } from "./invalid_bodies.ts";
import { errorOf } from "./verdicts.ts";

/** The outcome of a handler that returned nothing. */
export const RETURNED: Outcome = Object.freeze({ kind: "returned" });
const INTERRUPTED: Outcome = Object.freeze({ kind: "interrupted" });

/**
 * Reads the jobs' bodies and calls the handler with those that are valid. Returns how the run ended: at once
 * if all of it was synchronous, else as a promise that never rejects.
 *
 * @param started Called right before the handler. `run.called` then has the jobs that it gets.
 */
export function callHandler(
  callback: QueueHandler["callback"],
  around: Around | undefined,
  run: Run,
  started: (run: Run) => void,
): Outcome | Promise<Outcome> {
  const faults: ReturnType<ActiveJob["readBody"]>[] = [];
  let isAsync = false;
  for (const job of run.jobs) {
    const fault = job.readBody();
    if (isPromise(fault)) isAsync = true;
    faults.push(fault);
  }
  if (!isAsync) return callWith(callback, around, run, faults as (BodyFault | undefined)[], started);
  return Promise.all(faults).then((known) => callWith(callback, around, run, known, started));
}

function callWith(
  callback: QueueHandler["callback"],
  around: Around | undefined,
  run: Run,
  faults: readonly (BodyFault | undefined)[],
  started: (run: Run) => void,
): Outcome | Promise<Outcome> {
  // The worker stopped or timed out while the bodies were validated.
  if (run.isOver) return INTERRUPTED;
  run.faults = faults;
  const isCallable = (_: unknown, index: number) =>
    faults[index] === undefined && run.jobs[index]?.abortReason === undefined;
  const jobs = run.jobs.filter(isCallable);
  // `outcomeOf` decides about jobs with an invalid body.
  if (jobs.length === 0) return INTERRUPTED;
  run.called = jobs.length === run.jobs.length ? run.held : run.held.filter(isCallable);
  started(run);
  try {
    const result =
      around === undefined
        ? handle(callback, jobs)
        : around(
            () => untilEndOrLeft(run, async () => handle(callback, jobs)),
            jobs as readonly Job[] as [Job, ...Job[]],
          );
    if (!isPromise(result)) return returned(result);
    // A thenable need not be a promise. It may throw, or call back twice.
    return Promise.resolve(result).then(returned, threw);
  } catch (error) {
    return threw(error);
  }
}

function handle(callback: QueueHandler["callback"], jobs: readonly ActiveJob[]): unknown {
  // A run opens its context itself, because it may have steps to undo.
  return jobs[0]?.scope && !jobs[0].isRun ? callInContexts(callback, jobs) : call(callback, jobs);
}

function call(callback: QueueHandler["callback"], jobs: readonly Job[]): unknown {
  return callback.kind === "single" ? callback.handler(jobs[0] as Job) : callback.handler(jobs);
}

/** A job whose context throws fails alone. The rest of its batch runs. */
async function callInContexts(
  callback: QueueHandler["callback"],
  jobs: readonly ActiveJob[],
): Promise<unknown> {
  try {
    await Promise.all(jobs.map((job) => job.scope?.open().catch((error) => (job.unseenFailure = { error }))));
    const ready = jobs.filter((job) => !job.unseenFailure);
    const aborted = ready.find((job) => job.abortReason)?.abortReason;
    if (aborted || ready.length === 0) throw aborted ?? jobs[0]?.unseenFailure?.error;
    return await call(callback, ready);
  } finally {
    await Promise.all(jobs.map((job) => job.scope?.close()));
  }
}

/** A handler that waits never returns. `around` must go on all the same, to release what it holds. */
function untilEndOrLeft(run: Run, call: () => Promise<unknown>): Promise<unknown> {
  return new Promise((resolve, reject) => {
    run.leave = (error) => (error === undefined ? resolve(undefined) : reject(error));
    void call()
      .then(resolve, reject)
      .then(() => run.jobs[0]?.engine?.wentOn?.());
  });
}

function returned(value: unknown): Outcome {
  return value === undefined ? RETURNED : { kind: "returned", value };
}

function threw(error: unknown): Outcome {
  return { kind: "threw", error };
}

/** Returns how one job of a run ended, given how the run did. */
export function outcomeOf(run: Run, index: number, ended: Outcome, platform: Platform): Outcome {
  const job = run.jobs[index] as ActiveJob;
  const fault = run.faults[index];
  if (fault !== undefined) return outcomeOfInvalid(job, fault, platform.wallNow());
  const { decision, abortReason, engine } = job;
  const imposed = engine?.outcome
    ? engine.outcome(ended, () => outcomeAfterAbort(run, job, ended))
    : outcomeAfterAbort(run, job, ended);
  if (imposed !== undefined) return imposed;
  const threwForGood = ended.kind === "threw" && isPermanent(ended.error);
  if (decision?.kind === "retry") {
    // A PermanentError counts more than a retry that was asked for before. In a batch it is about the other
    // jobs.
    if (threwForGood && run.jobs.length === 1) return ended;
    // The handler still runs, so the retry has to wait for the lease too.
    if (ended.kind === "ignored") return { ...ended, delayMs: decision.delayMs };
  }
  if (decision !== undefined) return decision;
  if (job.unseenFailure !== undefined) return { kind: "threw", ...job.unseenFailure };
  // An error after the worker has stopped the handler is not the job's fault.
  if (ended.kind === "threw" && !threwForGood && abortReason instanceof WorkerStoppedError)
    return INTERRUPTED;
  // Another job of the batch was cancelled.
  if (errorOf(ended) instanceof JobCancelledError) return INTERRUPTED;
  return ended;
}
