/**
 * Options of a handler's steps and waits.
 *
 * @module
 */

import type { Duration } from "../util/duration.ts";
import type { BackoffFunction, BackoffOptions } from "./backoff_options.ts";
import type { EnqueueOptions } from "./enqueue_options.ts";

/** Gives a step attempts of its own, which do not count as the job's. */
export interface StepOptions {
  /** How often the step runs before its error is thrown. Default: the queue's `maxAttempts`. */
  readonly maxAttempts?: number | undefined;
  /** The delay before its next attempt. Default: the queue's `backoff`. */
  readonly backoff?: BackoffOptions | BackoffFunction | undefined;
}

export interface WaitOptions {
  /** How long to wait, or until when. By default there is no limit. */
  readonly timeout?: Duration | Date | undefined;
}

export interface InvokeOptions extends WaitOptions, Omit<EnqueueOptions, "id" | "unique" | "maxDelay"> {}

/**
 * The name of a signal or a message, with the type of its value for both the sender and the run.
 *
 * @example
 * ```ts
 * const paid: SignalName<{ cents: number }> = "paid";
 * ```
 */
export type SignalName<Value> = string & { readonly "~value"?: { readonly type: Value } };
