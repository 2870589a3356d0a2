/**
 * Divides the tests of a `describe.each` among its variants, such as brokers or runtimes.
 *
 * @module
 */
import { test } from "bun:test";
import { sized } from "./sized.ts";

/**
 * Returns a `test` that registers this variant's share, so that each test or row runs in one of `variants`.
 * All of them must declare the same tests. Any other variant runs all tests, and so does a release.
 */
export function sharedTest(variant: unknown, variants: readonly unknown[]) {
  const isWhole = sized(!variants.includes(variant), true);
  let declared = 0;
  const takesNext = () => isWhole || variants[declared++ % variants.length] === variant;
  const one = (...args: Parameters<typeof test>) => {
    if (takesNext()) test(...args);
  };
  return Object.assign(one, { each: <Row>(rows: readonly Row[]) => test.each(rows.filter(takesNext)) });
}
