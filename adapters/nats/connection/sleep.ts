/**
 * The adapter's timers.
 *
 * @module
 */

/** Calls `fn` after `ms`. Returns a function that cancels that. */
export type SetTimer = (ms: number, fn: () => void) => () => void;

export const setTimer: SetTimer = (ms, fn) => {
  const timer = setTimeout(fn, ms);
  return () => clearTimeout(timer);
};

export function sleepFor(ms: number, start: SetTimer = setTimer): Promise<void> {
  return new Promise((resolve) => start(ms, resolve));
}
