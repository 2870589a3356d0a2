/** Runs scenarios on Bun, and compares their outcomes. */
import { describe, expect, test } from "bun:test";
import type { Broker } from "../../../src/mod.ts";
import { type Mode, play } from "./play.ts";
import type { Progress, Scenario } from "./scenario.ts";

export const echo = Bun.serve({
  hostname: "127.0.0.1",
  port: 0,
  fetch: async (request) => new Response(await request.text()),
});
echo.unref();

export function expectOutcome({ expected }: Scenario, outcome: Progress) {
  const { recorded = [], dead = [], results = {} } = expected;
  expect(outcome).toEqual({
    recorded,
    dead: dead.map(({ attempts, error }) => ({ attempts, error: expect.stringContaining(error) })),
    results,
    left: 0,
  });
}

/** Registers a test for each scenario. `connect` returns a broker with an empty store. */
export function testScenarios(
  store: string,
  mode: Mode,
  scenarios: readonly Scenario[],
  connect: () => Broker | Promise<Broker>,
) {
  describe(`on ${store}, in ${mode}`, () => {
    for (const scenario of scenarios) {
      test(scenario.name, async () => {
        expectOutcome(scenario, await play(scenario, mode, await connect(), echo.url.href));
      });
    }
  });
}
