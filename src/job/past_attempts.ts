/**
 * Sums up a job's past attempts, for the dashboard and `eddy job`. Pure.
 *
 * @module
 */
import type { JobState } from "../broker.ts";
import type { JobFailure } from "../errors.ts";

/** A job stores this many failures before its last one, and this many characters of their messages. */
export const MAX_EARLIER_FAILURES = 10;
export const MAX_EARLIER_LENGTH = 200;

/** The attempts that failed with one error, or consecutive attempts without a stored outcome. */
export interface PastAttempts {
  /** Their numbers, oldest first. A redrive and a free retry use numbers again. */
  readonly numbers: readonly number[];
  /** The last of their failures. Unset if they have no stored outcome. */
  readonly failure?: JobFailure;
}

interface TriedJob {
  readonly state: JobState;
  readonly attempts: number;
  readonly failure?: JobFailure | undefined;
  readonly failures?: readonly JobFailure[];
  readonly steps: object;
  readonly run?: object;
}

/**
 * Returns the attempts that did not succeed, oldest first. A job that is done on attempt 5, and has equal
 * errors for attempts 3 and 4, has two entries: 1 and 2 without an outcome, and 3 and 4 with the error.
 */
export function pastAttemptsOf(job: TriedJob): PastAttempts[] {
  const { state, attempts, failure, failures = [] } = job;
  const stored = failure ? [...failures, failure] : failures;
  if (hasStepAttempts(job, stored)) return joinEqualErrors(stored.map(failedAttempt));
  const mayBeTrimmed = stored.length > MAX_EARLIER_FAILURES;
  const past = stored.flatMap((one, i) => [
    ...(i === 0 && mayBeTrimmed ? [] : between(stored[i - 1]?.attempt ?? 0, one.attempt)),
    failedAttempt(one),
  ]);
  const current = state === "ready" || state === "delayed" ? attempts + 1 : attempts;
  return joinEqualErrors([...past, ...between(stored.at(-1)?.attempt ?? 0, current)]);
}

/** True if steps count attempts of their own, so that a missing number means nothing. */
function hasStepAttempts({ run, steps }: TriedJob, stored: readonly JobFailure[]): boolean {
  // A `job.step` that has only failed leaves nothing but its messages.
  const hasFailedStep = stored.some(({ message }) => message.startsWith("Step "));
  return run !== undefined || Object.keys(steps).length > 0 || hasFailedStep;
}

function failedAttempt(failure: JobFailure): PastAttempts {
  return { numbers: [failure.attempt], failure };
}

/** Returns the attempts between two numbers. If the second is lower, a redrive has begun again at 1. */
function between(last: number, next: number): PastAttempts[] {
  const first = next < last ? 1 : last + 1;
  return first < next ? [{ numbers: Array.from({ length: next - first }, (_, i) => first + i) }] : [];
}

/** Joins the attempts that have the same error, in the place of the last one. */
function joinEqualErrors(all: readonly PastAttempts[]): PastAttempts[] {
  const errorOf = (one: PastAttempts) => one.failure?.message.slice(0, MAX_EARLIER_LENGTH) ?? one;
  return all.flatMap((one) => {
    const equal = all.filter((other) => errorOf(other) === errorOf(one));
    return one === equal.at(-1) ? { ...one, numbers: equal.flatMap(({ numbers }) => numbers) } : [];
  });
}

/** Returns `attempt 3`, `attempts 1 to 9`, or `attempts 1, 3, 5`. */
export function attemptNumbers(numbers: readonly number[]): string {
  const [first = 0] = numbers;
  if (numbers.length === 1) return `attempt ${first}`;
  const isRange = numbers.length > 2 && numbers.every((number, i) => number === first + i);
  return `attempts ${isRange ? `${first} to ${numbers.at(-1)}` : numbers.join(", ")}`;
}

/** A job stores only the errors that its handler throws. */
export const NO_OUTCOME = "no outcome was recorded, as after a crash or job.retry()";
