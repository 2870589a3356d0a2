/**
 * What a job saves about the waits that have not ended. A wait that has ended is saved as a step.
 *
 * @module
 */
import type { JobRef } from "../broker.ts";

/** `retry` is the backoff of a step with its own attempts. */
export type WaitKind = "sleep" | "signal" | "child" | "retry";

export interface SavedWait {
  readonly kind: WaitKind;
  readonly name: string;
  /** When it ends or times out, in Unix milliseconds. */
  readonly until?: number | undefined;
  /** True if the broker has delivered the job for that time, whatever the worker's clock says. */
  readonly isDue?: true | undefined;
  /** How many attempts of the step have failed. */
  readonly failed?: number | undefined;
  /** How many children of its name were invoked together. */
  readonly namesakes?: number | undefined;
  readonly child?: SavedChild | undefined;
}

export interface SavedChild extends JobRef {
  /** A hash of its queue and body. */
  readonly input: string;
  /** How many of the parent's signals came before the child's last start. Default 0. */
  readonly after?: number | undefined;
  /** True if the parent became a dead letter. A child that has failed then gets another chance. */
  readonly restarts?: true | undefined;
}

/** Why a child has no result. */
export interface ChildFailure {
  readonly reason: "failed" | "cancelled" | "expired" | "timeout" | "lost";
  readonly message?: string | undefined;
  readonly attempt?: number | undefined;
  readonly at?: number | undefined;
}

/** Saved with the verdict that makes a job wait. Times are Unix milliseconds. */
export interface Suspension {
  /** The keys of the waits that wake it. */
  readonly keys: readonly string[];
  /** How many signals the job had. */
  readonly seen: number;
  readonly at: number;
  /** When it is due without a signal. */
  readonly until: number;
}

/** The follow-ups of the handler itself that earlier waits have enqueued. */
export interface SentFollowUps {
  /** The `order` of the last step by then. */
  readonly upTo: number;
  /** How many, by queue. */
  readonly counts: readonly (readonly [string, number])[];
  /** The generated ids that no step had saved. */
  readonly ids: readonly string[];
}
