/**
 * Registers the Platform port's cases with the test runner of the runtime that runs this file, Deno or Node.
 * Cases that need a server run if the environment has its address.
 *
 * @module
 */

import { same } from "../../../adapters/conformance/assert.ts";
import {
  PLATFORM_EXPECTED,
  type PlatformHarness,
  platformApplies,
  platformCases,
  runPlatformCase,
} from "../platform_cases.ts";
import type { Runner } from "./conformance.ts";

export function registerPlatform(runner: Runner, name: "deno" | "node", pid: number): void {
  const origin = runner.env("EDDY_TEST_ORIGIN");
  const why = "the environment names no server";
  const harness: PlatformHarness = {
    name,
    lacks: origin === undefined ? { network: why, webSocket: why, stop: why } : {},
    make: () => ({
      platform: runner.newPlatform(),
      ...(origin === undefined ? {} : { origin }),
      // The server sends the signal, because Deno needs a further permission to do so.
      async askToStop() {
        const response = await fetch(`${origin}/sigterm`, { method: "POST", body: String(pid) });
        await response.body?.cancel();
      },
    }),
    play: (_under, work) => work,
  };
  let ran = 0;
  for (const one of platformCases.filter((each) => platformApplies(each, harness))) {
    runner.test(`platform > ${one.name}`, true, async () => {
      await runPlatformCase(one, harness);
      ran += 1;
    });
  }
  if (origin !== undefined) {
    const expected = PLATFORM_EXPECTED[name];
    runner.test(`platform > exactly ${expected} of ${platformCases.length} cases ran`, true, async () => {
      same(ran, expected, "cases that ran");
    });
  }
}
