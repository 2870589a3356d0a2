import { counted } from "./counted.ts";

/** Returns a length of time with one or two units: `14 ms`, `1.2 s`, `3 min`, `2 h 5 min`, `3 days`. */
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
