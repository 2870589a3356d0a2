/**
 * Chooses the cases for a run that differs from a whole one only in its runtime or its connection.
 *
 * @module
 */
import type { ConformanceCase } from "../../../adapters/conformance/run_cases.ts";

/** The stride of most such runs in CI. A release has the stride 1, which runs all cases. */
export const SAMPLE_STRIDE: number = 4;

/** Runtimes and connections differ most in how they carry bytes, and in how they end. */
const WHOLE_TOPICS: readonly string[] = ["body", "close"];

/** Returns the first case of each topic, such as `lease:`, and from there one in `stride`. */
export function sampleOf(cases: readonly ConformanceCase[], stride: number): ConformanceCase[] {
  const topics = Map.groupBy(cases, ({ name }) => /^[^:]*(?=:)/.exec(name)?.[0] ?? "");
  const chosen = new Set(
    [...topics].flatMap(([topic, own]) =>
      WHOLE_TOPICS.includes(topic) ? own : own.filter((_, index) => index % stride === 0),
    ),
  );
  return cases.filter((one) => chosen.has(one));
}
