/**
 * Durations as people read them: `90s`, `1h30m`.
 *
 * @module
 */

/** The units with their milliseconds, longest first. */
const UNITS = [
  ["d", 86_400_000],
  ["h", 3_600_000],
  ["m", 60_000],
  ["s", 1_000],
  ["ms", 1],
] as const;

/** Returns a duration without rounding it: `90s`. */
export function exactDuration(ms: number): string {
  const [name, size] = UNITS.find(([, size]) => ms % size === 0) ?? UNITS[4];
  return `${(ms / size).toLocaleString("en")}${name}`;
}

/** Returns a duration in the longest unit that it fills, rounded down: `2h`. */
export function shownDuration(ms: number): string {
  const [name, size] = UNITS.find(([, size]) => ms >= size) ?? UNITS[4];
  return `${Math.floor(ms / size).toLocaleString("en")}${name}`;
}

/** Returns a duration more exactly than {@linkcode shownDuration}: `120ms`, `2.5s`, `1h30m`. */
export function measuredDuration(ms: number): string {
  if (ms < 60_000) return ms < 1_000 ? shownDuration(ms) : `${Math.floor(ms / 100) / 10}s`;
  const index = UNITS.findIndex(([, size]) => ms >= size);
  const [[, size], [name, smaller]] = [UNITS[index]!, UNITS[index + 1]!];
  const rest = Math.floor((ms % size) / smaller);
  return `${shownDuration(ms)}${rest === 0 ? "" : `${rest}${name}`}`;
}
