/**
 * Lets the option `around` also wrap the steps of a run, as tracing does, or ask for replays, as tests do.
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

/** True to replay the function before it gets a step's outcome. `calls` is the number of calls so far. */
export type ReplayRule = (work: (...args: never[]) => unknown, calls: number) => boolean;

const wrappers = new WeakMap<object, StepWrapper>();
const replayRules = new WeakMap<object, ReplayRule>();

/** Call before the job's handler. */
export function wrapSteps(job: object, wrapper: StepWrapper): void {
  wrappers.set(job, wrapper);
}

export function stepWrapperOf(job: object): StepWrapper | undefined {
  return wrappers.get(job);
}

/** Call before the job's handler. */
export function replayAfterSteps(job: object, rule: ReplayRule): void {
  replayRules.set(job, rule);
}

export function replayRuleOf(job: object): ReplayRule | undefined {
  return replayRules.get(job);
}
