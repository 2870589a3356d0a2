/**
 * Tests whether a broker adapter keeps the contract of `src/broker.ts`. The cases need no test runner. They
 * run in any runtime. The example uses `bun:test`. `node:test`, vitest and `Deno.test` work the same way.
 *
 * @example
 * ```ts
 * import { test } from "bun:test";
 * import { registerCases } from "eddy/conformance";
 *
 * registerCases(test, {
 *   name: "my-broker",
 *   isFull: true,
 *   lacks: { waits: "its claims return at once" },
 *   shortMs: 200,
 *   start: async () => ({
 *     connect: () => new MyBroker({ url }),
 *     passMs: (ms) => new Promise((resolve) => setTimeout(resolve, ms)),
 *     stop: async () => {},
 *   }),
 * });
 * ```
 *
 * @module
 */
import { cases } from "./cases.ts";
import { applies, checkDeclared, type EngineUnderTest, type Harness, runCase } from "./run_cases.ts";

export { ConformanceFailure } from "./assert.ts";
export { cases } from "./cases.ts";
export {
  applies,
  type CaseContext,
  type CaseNeed,
  type ConformanceCase,
  checkDeclared,
  type EngineUnderTest,
  type Harness,
  type OpenOptions,
  type QueuePair,
  runCase,
} from "./run_cases.ts";

/** Registers one test with a test runner. */
export type RegisterTest = (name: string, run: () => Promise<void>) => unknown;

/**
 * Registers a test for each case that applies to the adapter, and one that checks its capabilities. The
 * engine starts with the first test and stops with the last, so run them in order.
 *
 * Returns the number of cases that apply.
 */
export function registerCases(test: RegisterTest, harness: Harness): number {
  let started: Promise<EngineUnderTest> | undefined;
  const engine = () => {
    started ??= harness.start();
    return started;
  };
  test("declares what it has, and no more", async () => {
    const broker = (await engine()).connect();
    checkDeclared(cases, harness, broker);
    await broker.close();
  });
  const own = cases.filter((one) => applies(one, harness));
  for (const one of own) test(one.name, async () => runCase(one, harness, await engine()));
  test("the engine stops", async () => (await engine()).stop());
  return own.length;
}
