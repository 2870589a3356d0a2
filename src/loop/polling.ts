/**
 * When a worker polls an empty queue. Where the broker can, it also wakes the worker: see `work_watch.ts`.
 *
 * @module
 */

/**
 * A job that is due is claimed this much later, in milliseconds, so that the broker's clock has passed its
 * time too.
 */
export const DUE_MARGIN_MS = 2;

/**
 * Returns how long to wait before the next poll, in milliseconds. The gaps grow while the queue is empty.
 *
 * @param emptyPolls How many polls in a row found nothing, from 1 on.
 * @param random A number in [0, 1). It keeps a fleet of workers from polling in step.
 * @param isWatched True if the broker reports new work. Then polling is only a safety net.
 * @param nextDueMs In how many milliseconds a delayed job is due, if the broker knows of one.
 */
export function nextPollMs(
  emptyPolls: number,
  random: number,
  limits: { readonly pollMinMs: number; readonly pollMaxMs: number; readonly safetyPollMs: number },
  isWatched: boolean,
  nextDueMs: number | undefined,
): number {
  const gapMs = isWatched
    ? limits.safetyPollMs
    : Math.min(limits.pollMaxMs, limits.pollMinMs * 2 ** Math.min(emptyPolls - 1, 30));
  const jitteredMs = gapMs * (0.75 + random * 0.25);
  return nextDueMs === undefined ? jitteredMs : Math.min(jitteredMs, Math.max(0, nextDueMs) + DUE_MARGIN_MS);
}
