import { afterAll, beforeAll, expect, test } from "bun:test";
import * as fc from "fast-check";
import { sized } from "../../support/sized.ts";
import type { Engine } from "./engines.ts";
import { compare, SCENARIOS, sequences } from "./model.ts";
import { REGRESSIONS } from "./regressions.ts";
import type { Step } from "./steps.ts";

const TIMEOUT_MS = 600_000;

/**
 * Registers the comparisons for an engine. The sequences are the same in each run. To search for new
 * differences, set `MODEL_SEED` and `MODEL_RUNS`. Rarely, that finds an order that the contract leaves open.
 */
export function testAgainstModel(start: () => Promise<Engine>, runs: number): void {
  const options = {
    seed: Number(process.env.MODEL_SEED ?? 1),
    numRuns: Number(process.env.MODEL_RUNS ?? sized(Math.ceil(runs / 4), runs)),
  };
  let engine: Engine;
  beforeAll(async () => {
    engine = await start();
  }, TIMEOUT_MS);
  afterAll(() => engine.stop());

  test.each(REGRESSIONS)("%s", async (_, sequence, last) => {
    expect({ last: await compare(engine, sequence, true) }).toMatchObject({ last });
  });

  for (const scenario of SCENARIOS) {
    const agree = async (sequence: Step[]) => void (await compare(engine, sequence, scenario.isOrderExact));
    const check = () => fc.assert(fc.property(sequences(scenario, engine), agree), options);
    test(`random calls: ${scenario.name}`, check, TIMEOUT_MS);
  }
}
