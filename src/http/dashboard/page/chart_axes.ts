/**
 * The ranges and labels of a chart's axes. Pure.
 *
 * @module
 */

/**
 * Returns the first and the last time of a chart, with room for half a bar on both sides. A worker that has
 * just started has fewer values than `steps`. They begin at the right.
 */
export function timesShown(last: number, step: number, steps: number): [number, number] {
  return [last - (steps - 0.5) * step, last + step / 2];
}

/** A label nearer to 0 than this share of the axis would touch the label of 0. */
const LEAST_SHARE = 0.14;

/** Returns the values to label: 0, and round ones near both ends. Bars of failures point below 0. */
export function valuesLabelled(min: number, max: number): number[] {
  const top = roundedDown(max);
  const half = /^[0.]*[2468]/.test(String(top)) ? [top / 2] : [];
  return [-roundedDown(-min), ...half, top]
    .filter((value) => Math.abs(value) >= (max - min) * LEAST_SHARE)
    .concat(0)
    .sort((a, b) => a - b);
}

/** Keeps the first digit. */
function roundedDown(value: number): number {
  const unit = 10 ** Math.floor(Math.log10(value));
  return value > 0 ? Number((Math.floor(value / unit) * unit).toPrecision(1)) : 0;
}
