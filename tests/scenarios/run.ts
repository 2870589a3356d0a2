/** Runs scenarios on Bun, and compares their outcomes. */
import { describe, expect, test } from "bun:test";
import { bunPlatform } from "../../runtimes/bun/mod.ts";
import { type Broker, defineWorker, drain, Producer, startWorker } from "../../src/mod.ts";
import { eventually } from "../support/eventually.ts";
import { type Progress, progressOf, type Scenario } from "./scenario.ts";

export const echo = Bun.serve({
  hostname: "127.0.0.1",
  port: 0,
  fetch: async (request) => new Response(await request.text()),
});
echo.unref();

export async function expectOutcome(
  { expected }: Scenario,
  starting: Promise<unknown>,
  read: () => Promise<Progress>,
) {
  const { recorded = [], dead = [], results = {} } = expected;
  const isOver = (now: Progress) =>
    now.left === 0 && now.recorded.length + now.dead.length >= recorded.length + dead.length;
  await Promise.all([starting, eventually(read, isOver)]);
  // The queues are read one by one, so the first reading may have missed a job between two of them.
  expect(await eventually(read, isOver)).toEqual({
    recorded,
    dead: dead.map(({ attempts, error }) => ({ attempts, error: expect.stringContaining(error) })),
    results,
    left: 0,
  });
}

export const MODES = ["a long-lived worker", "drains"] as const;
type Mode = (typeof MODES)[number];

/** Registers a test for each scenario. `connect` returns a broker with an empty store. */
export function testScenarios(
  store: string,
  mode: Mode,
  scenarios: readonly Scenario[],
  connect: () => Broker | Promise<Broker>,
) {
  describe(`on ${store}, in ${mode}`, () => {
    for (const scenario of scenarios) test(scenario.name, async () => run(scenario, mode, await connect()));
  });
}

async function run(scenario: Scenario, mode: Mode, broker: Broker) {
  const recorded: unknown[] = [];
  const app = scenario.app({ record: (value) => void recorded.push(value), echoUrl: echo.url.href });
  const { start, ...options } = app;
  const definition = defineWorker({ log: () => {}, ...options });
  const deps = { broker, platform: bunPlatform() };
  const worker = mode === "drains" ? undefined : await startWorker(definition, deps);
  try {
    await expectOutcome(scenario, start(new Producer(deps)), async () => {
      if (worker === undefined) await drain(definition, deps);
      return await progressOf(app, broker, recorded);
    });
  } finally {
    await worker?.stop();
    await broker.close();
  }
}
