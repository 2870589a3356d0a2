/**
 * The options and names of a run's waits.
 *
 * @module
 */

import type { Duration } from "../util/duration.ts";

export interface WaitOptions {
  /** How long to wait, or until when. By default there is no limit. */
  readonly timeout?: Duration | Date | undefined;
}

/**
 * The name of a signal or a message, with the type of its value for both the sender and the run.
 *
 * @example
 * ```ts
 * const paid: SignalName<{ cents: number }> = "paid";
 * ```
 */
export type SignalName<Value> = string & { readonly "~value"?: { readonly type: Value } };
