/**
 * Lets the option `around` also wrap the steps of a run, as tracing does, or ask for replays, as tests do.
 *
 * @module
 */

import type { Job } from "../define/job.ts";

export interface StepAttempt {
  readonly name: string;
  readonly isUndo: boolean;
  readonly attempt: number;
  /** Resolves with the reason when the run stops waiting for the attempt, whose function may never return. */
  readonly abandoned: Promise<unknown>;
}

/** Calls `run`, and returns its result. A replay calls no step, and so no wrapper. */
export type StepWrapper = (run: () => unknown, step: StepAttempt) => unknown;

/** True to replay the function before it gets a step's outcome. `calls` is the number of calls so far. */
export type ReplayRule = (work: (...args: never[]) => unknown, calls: number) => boolean;

/** Set them before the job's handler is called. */
export interface StepHooks {
  wrapper?: StepWrapper;
  replayRule?: ReplayRule;
  /** Called when the worker stops waiting for the handler, which may never return. */
  onAbandon?: (reason: unknown) => void;
}

/** Returns the hooks of a job that a worker has passed to `around`. */
export function stepHooksOf(job: Job): StepHooks {
  return (job as Job & { readonly stepHooks: StepHooks }).stepHooks;
}
