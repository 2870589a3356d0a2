import { describe, expect, test } from "bun:test";
import { cases, type Harness, registerCases } from "../../../adapters/conformance/mod.ts";

/**
 * Registers the cases for an adapter, and checks that there are exactly `expected`, so that a missing
 * capability is noticed. `through` names the connection if an adapter has several.
 */
export function conformance(harness: Harness, expected: number, through?: string): void {
  describe(`conformance: ${harness.name}${through === undefined ? "" : ` through ${through}`}`, () => {
    let ran = 0;
    const count = registerCases((name, run) => {
      const counted = async () => {
        await run();
        ran += 1;
      };
      test(name, counted);
    }, harness);

    test(`exactly ${expected} of ${cases.length} cases ran`, () => {
      expect(count).toBe(expected);
      // The cases, the check of capabilities, and the end.
      expect(ran).toBe(expected + 2);
      expect(new Set(cases.map((one) => one.name)).size).toBe(cases.length);
    });
  });
}
