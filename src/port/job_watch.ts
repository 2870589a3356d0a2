/**
 * The part of the port that notifies a caller who waits for one job.
 *
 * @module
 */

/** The most characters of a text for `publish`. */
export const MAX_PUBLISHED_LENGTH = 64_000;

export interface JobListener {
  /** True if only an ack, a dead letter and a cancel matter. Otherwise every verdict and save does too. */
  readonly endsOnly: boolean;
  /** How long the caller needs the watch at most, in whole milliseconds. The broker may forget it then. */
  readonly forMs: number;
  /** Never throws. */
  readonly onChange: () => void;
  /** Receives the texts of `publish`. Never throws. */
  readonly onPublish?: ((text: string) => void) | undefined;
}

/** A subscription to news of a queue or a job. */
export interface Watch {
  /** True while no notifications arrive. For a queue, a timer then calls `onWake` instead. */
  isPolling?(): boolean;
  /** Ends the subscription, without a call of `onEnd`. May be called twice. */
  close(): Promise<void>;
}

export interface JobWatch extends Watch {
  /** True if the job was neither done nor a dead letter when the watch began. That saves a `find`. */
  readonly isBeforeEnd?: boolean | undefined;
}

export interface JobWatchMethods {
  /**
   * Calls `onChange` soon after a verdict, a save or `cancel` has changed a job with this id. The job need not
   * exist yet. Resolves when each such change either shows in a later `find`, or is reported.
   *
   * Extra calls do no harm. The caller still polls now and then, for changes with other causes. If the
   * subscription breaks, `isPolling` returns true.
   *
   * Jobs that nobody watches should cost nothing more. A watch that was closed must not keep a process alive
   * for more than a second.
   */
  watchJob?(id: string, listener: JobListener): Promise<JobWatch>;

  /**
   * Passes a well-formed text without control characters to the `onPublish` of the job's watches, on all
   * connections. Stores nothing, so the text may be lost. Returns false if nobody has listened.
   *
   * Offer it only if it costs less than a save. Workers then save a job's stream less often.
   */
  publish?(id: string, text: string): Promise<boolean>;
}
