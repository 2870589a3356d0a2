/**
 * The two costliest recent calls of a queue, in time or in requests. The second shows whether the first is a
 * lone extreme, which says little about the next job. Pure.
 *
 * @module
 */

export type Peak = readonly [most: number, second: number];

export const NO_PEAK: Peak = [0, 0];

/** An extreme call costs this many times as much as any other, and this share of the budget. */
const OUTLIER = { factor: 3, share: 0.12 } as const;

/** Returns the two costliest calls of both. */
export function joinPeaks(a: Peak, b: Peak): Peak {
  return a[0] >= b[0] ? [a[0], Math.max(a[1], b[0])] : [b[0], Math.max(b[1], a[0])];
}

export function hasOutlier([most, second]: Peak, limit: number): boolean {
  return most > second * OUTLIER.factor && most > limit * OUTLIER.share;
}
