/**
 * Lets the option `around` also wrap the steps of a run, as tracing does.
 *
 * @module
 */

export interface StepAttempt {
  readonly name: string;
  readonly isUndo: boolean;
  readonly attempt: number;
}

/** Calls `run`, and returns its result. A replay calls no step, and so no wrapper. */
export type StepWrapper = (run: () => unknown, step: StepAttempt) => unknown;

const wrappers = new WeakMap<object, StepWrapper>();

/** Call before the job's handler. */
export function wrapSteps(job: object, wrapper: StepWrapper): void {
  wrappers.set(job, wrapper);
}

export function stepWrapperOf(job: object): StepWrapper | undefined {
  return wrappers.get(job);
}
