/**
 * Durations as people read them: `90s`, `1h30m`.
 *
 * @module
 */
import { counted } from "./counted.ts";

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

/** Returns a duration for a sentence or a page: `14 ms`, `1.2 s`, `3 min`, `2 h 5 min`, `3 days`. */
export function timeSpan(ms: number): string {
  if (ms < 1_000) return `${Math.round(Math.max(0, ms))} ms`;
  if (ms < 10_000) return `${(ms / 1_000).toFixed(1).replace(".0", "")} s`;
  if (ms < 120_000) return `${Math.round(ms / 1_000)} s`;
  const minutes = Math.round(ms / 60_000);
  const hours = Math.floor(minutes / 60);
  if (hours === 0) return `${minutes} min`;
  if (hours >= 24) return counted(Math.round(hours / 24), "day");
  return `${hours} h${minutes % 60 === 0 ? "" : ` ${minutes % 60} min`}`;
}
