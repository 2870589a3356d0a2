/**
 * Pauses that grow and vary, so that callers who failed together do not return together. It has no imports,
 * so that the clients stay small.
 *
 * @module
 */

/**
 * Returns `baseMs * 2^(attempt - 1)`, and at most `maxMs`.
 *
 * @param attempt 1 for the first failure.
 */
export function doubledMs(attempt: number, baseMs: number, maxMs: number): number {
  // The limit keeps the power finite. maxMs is reached before.
  return Math.min(maxMs, baseMs * 2 ** Math.min(attempt - 1, 53));
}

/**
 * Returns a random share of a time, between the shares `from` and `to`. With 0.75 and 1,
 * 1,000 ms become 750 to 1,000 ms.
 *
 * @param random a number in [0, 1).
 */
export function jittered(ms: number, random: number, from = 0, to = 1): number {
  return ms * (from + random * (to - from));
}
