/**
 * Counts values by their size.
 *
 * @module
 */

/** The bounds for times, in seconds. Jobs may take milliseconds, or wait for an hour. */
export const SECONDS_BOUNDS: readonly number[] = [
  0.005, 0.025, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 900, 3600,
];

/** Counts values in buckets, as Prometheus' histograms do. */
export class Histogram {
  /** The largest value of each bucket but the last, which takes all larger ones. */
  readonly bounds: readonly number[];
  /** The number of values in each bucket. */
  readonly counts: number[];
  count = 0;
  sum = 0;

  constructor(bounds: readonly number[]) {
    this.bounds = bounds;
    this.counts = Array<number>(bounds.length + 1).fill(0);
  }

  add(value: number): void {
    let bucket = 0;
    // Most values are small, so this takes few steps.
    while (value > (this.bounds[bucket] as number)) bucket += 1;
    (this.counts[bucket] as number) += 1;
    this.count += 1;
    this.sum += value;
  }
}
