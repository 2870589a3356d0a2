/**
 * Lets a case notice that a busy machine has stalled it.
 *
 * @module
 */

/** An adapter may have to estimate its server's clock. */
const SURE_SHARE = 0.9;

/**
 * Returns a function that is true once a lease, delay or window of `ms` may have ended. Start it before the
 * request that begins that time, and ask it after the reply that is right only within that time.
 */
export function stopwatch(ms: number): () => boolean {
  const startedAt = Date.now();
  return () => Date.now() - startedAt >= ms * SURE_SHARE;
}
