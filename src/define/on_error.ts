/**
 * The option `onError`.
 *
 * @module
 */

/** Where an error has happened. It has no body. As a type alias, it fits the `extra` of error trackers. */
export type ErrorSite = {
  /**
   * - `job`: a handler, a workflow's own code, the app's context, or an invalid body.
   * - `step` and `undo`: one attempt of these.
   * - `blocked`: a run's code does not fit its journal, or has broken a rule.
   * - `notUndone`: a run has ended, and the work of `step` may remain.
   * - `unread`: a run has succeeded without reading a signal or a message that it had accepted.
   * - `dropped`: `keepDead` has deleted a job that other work depended on, or kept messages have expired.
   * - `schedule`: the schedule `id` cannot be carried out.
   * - `store`: a request of a worker or a drain has failed.
   * - `wake`: the option `wake` has thrown, or taken too long. Or a poke of `EDDY_DRAINS` has failed.
   */
  readonly kind: "job" | RunErrorKind | "unread" | "dropped" | "schedule" | "store" | "wake";
  /** Unset if the broker has failed for all queues. */
  readonly queue?: string | undefined;
  readonly id?: string | undefined;
  readonly step?: string | undefined;
  readonly attempt?: number | undefined;
  /** True if trying again will not happen or will not help, unless somebody acts. */
  readonly isFinal: boolean;
  readonly partition?: string | undefined;
};

export type RunErrorKind = "step" | "undo" | "blocked" | "notUndone";

export type OnError = (error: unknown, where: ErrorSite) => unknown;

/** Returns an error for a failure where nothing was thrown. Error trackers group by its name. */
export function namedError(name: string, message: string): Error {
  return Object.assign(new Error(message), { name });
}
