/**
 * A call of a step. Waits are steps too, so that they are numbered, ordered and replayed in the same way.
 *
 * @module
 */
import type { StepRecord } from "../../../job/saved.ts";

/** How a wait ended. */
export interface WaitEnd extends Pick<StepRecord, "child" | "failure"> {
  readonly value?: unknown;
  /** True if a signal that comes later would change the result of a replay. */
  readonly hasTimedOut?: boolean;
}

/** The hooks get the step's key. Their promises resolve to undefined or false if the run ends first. */
export interface StepCall {
  readonly name: string;
  readonly run: () => unknown;
  /** Takes the place of `run`. See {@linkcode StepRecord.namesakes}. */
  readonly wait?: (key: string, namesakes: Promise<number>) => Promise<WaitEnd | undefined>;
  /** Resolves when the step's next attempt may start. */
  readonly untilDue?: (key: string) => Promise<boolean>;
  /** Called after a failed attempt. Returns true if another one follows. */
  readonly triesAgain?: (key: string, error: unknown) => boolean;
  /** Called before the handler gets the step's error, also in a replay. */
  readonly onError?: (key: string, error: unknown) => void;
  /** Called at once, also for a replay. */
  readonly onKey?: (key: string) => void;
  /** True if it does no harm when calls of this name change places. */
  readonly isInterchangeable?: boolean;
}

/** Returns a promise that never settles. No `catch` or `finally` runs behind it. */
export function never(): Promise<never> {
  return new Promise(() => {});
}
