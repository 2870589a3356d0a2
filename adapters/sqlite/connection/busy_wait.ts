/**
 * Waits for a database while another connection is writing. Uses timers, because a wait within SQLite would
 * block the whole process.
 *
 * @module
 */

/**
 * The longest pause between two attempts, in milliseconds. The pauses are random, so that all waiting
 * processes have equal chances.
 */
const LOOK_MS = 3;

export interface Patience {
  /** True if an error means that another connection is writing. */
  readonly isBusy: (error: unknown) => boolean;
  /** The longest wait, in milliseconds. */
  readonly busyTimeoutMs: number;
  /** Ends the wait early. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Runs `fn`, and again until the database is not busy. `fn` must change nothing if it fails. Rejects with the
 * busy error if the time is up or the signal is aborted.
 */
export async function onceFree<T>(act: () => T, patience: Patience): Promise<T> {
  const givesUpAt = performance.now() + patience.busyTimeoutMs;
  for (;;) {
    try {
      return act();
    } catch (error) {
      const isOver = patience.signal?.aborted === true || performance.now() >= givesUpAt;
      if (isOver || !patience.isBusy(error)) throw error;
    }
    await elapse(1 + Math.random() * (LOOK_MS - 1));
  }
}

/**
 * Resolves after this many milliseconds. A negative time counts as 0, because runtimes would print a warning.
 */
export function elapse(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, Math.max(0, ms)));
}
