/**
 * How often the page polls. Each poll may be billed, so it slows down and then stops when nobody uses it.
 *
 * @module
 */

/** The page stops polling after this time without input, in milliseconds. */
const ASLEEP_AFTER_MS = 30 * 60_000;
/** A pause between polls is at least this share of the time without input. */
const IDLE_SHARE = 1 / 4;
/** The longest pause of a wall display, in milliseconds. */
const WALL_PAUSE_MS = 60_000;

/**
 * Returns the pause before the next poll, in milliseconds. `Infinity` for none.
 *
 * @param idleMs the time since the last input.
 * @param isWall true for a wall display, which never stops.
 */
export function pauseMs(everyMs: number, idleMs: number, isWall: boolean): number {
  if (!isWall && idleMs >= ASLEEP_AFTER_MS) return Infinity;
  return Math.max(everyMs, Math.min(idleMs * IDLE_SHARE, isWall ? WALL_PAUSE_MS : Infinity));
}
