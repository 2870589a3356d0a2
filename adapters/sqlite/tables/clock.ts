/** Returns a time as whole milliseconds, so that it fits an INTEGER column. */
export function wholeMs(ms: number): number {
  return Math.floor(ms);
}

/** Returns when a job with this delay is due. Rounds up, and stays within the safe integers. */
export function dueTime(now: number, delayMs: number): number {
  return Math.min(Number.MAX_SAFE_INTEGER, now + Math.ceil(delayMs));
}
