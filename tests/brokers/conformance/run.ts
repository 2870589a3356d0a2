import { describe, expect, test } from "bun:test";
import { applies, cases, type Harness, registerCases } from "../../../adapters/conformance/mod.ts";
import { sampleOf } from "./sample.ts";

/**
 * Registers the cases for an adapter, and checks that exactly `expected` apply, so that a missing capability
 * is noticed. `through` names the connection if an adapter has several. A `stride` above 1 runs a sample.
 */
export function conformance(harness: Harness, expected: number, through?: string, stride = 1): void {
  const own = cases.filter((one) => applies(one, harness));
  const sample = sampleOf(own, stride);
  const leftOut = new Set(own.filter((one) => !sample.includes(one)).map(({ name }) => name));
  describe(`conformance: ${harness.name}${through === undefined ? "" : ` through ${through}`}`, () => {
    let ran = 0;
    const count = registerCases((name, run) => {
      const counted = async () => {
        await run();
        ran += 1;
      };
      if (!leftOut.has(name)) test(name, counted);
    }, harness);

    test(`exactly ${expected} of ${cases.length} cases apply, and ${sample.length} ran`, () => {
      expect(count).toBe(expected);
      // The cases, the check of capabilities, and the end.
      expect(ran).toBe((stride === 1 ? expected : sample.length) + 2);
      expect(new Set(cases.map((one) => one.name)).size).toBe(cases.length);
    });
  });
}
