/**
 * Timers without the upper limit of `setTimeout`.
 *
 * @module
 */
import type { CancelTimer } from "../../../src/platform.ts";

/** The longest delay of `setTimeout`, in milliseconds. With a longer one it fires at once. */
export const LONGEST_TIMEOUT_MS = 2_147_483_647;

/** Calls `fn` after `ms` milliseconds. Returns a function that cancels the timer. */
export function setTimer(ms: number, fn: () => void): CancelTimer {
  let left = Math.max(0, ms);
  let timer: ReturnType<typeof setTimeout>;
  const arm = () => {
    const step = Math.min(left, LONGEST_TIMEOUT_MS);
    left -= step;
    timer = setTimeout(left > 0 ? arm : fn, step);
  };
  arm();
  return () => clearTimeout(timer);
}
