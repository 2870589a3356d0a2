import { afterAll, beforeAll, describe, test } from "bun:test";
import type { EngineUnderTest, Harness } from "../../../adapters/conformance/run_cases.ts";
import { scheduleCases } from "./cases.ts";
import { recordCases } from "./record_cases.ts";
import { Station } from "./station.ts";
import { undrainedCases } from "./undrained_cases.ts";

/** Registers the cases for a broker. */
export function testSchedules(harness: Harness): void {
  describe(`schedules: ${harness.name}`, () => {
    let engine: EngineUnderTest;
    beforeAll(async () => {
      engine = await harness.start();
    });
    afterAll(() => engine.stop());

    for (const [index, one] of [...scheduleCases, ...recordCases, ...undrainedCases].entries()) {
      test(one.name, async () => {
        const station = new Station(engine, `case-${index}`);
        try {
          await one.run(station);
        } finally {
          await station.broker.close();
        }
      });
    }
  });
}
