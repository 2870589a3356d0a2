/**
 * Registers one test on Bun for each conformance case that runs inside workerd.
 *
 * @module
 */
import { beforeAll, describe, expect, test } from "bun:test";
import { resolve } from "node:path";
import { cases } from "../../../adapters/conformance/cases.ts";
import { applies } from "../../../adapters/conformance/run_cases.ts";
import { EXPECTED } from "../../brokers/conformance/harnesses.ts";
import { SAMPLE_STRIDE, sampleOf } from "../../brokers/conformance/sample.ts";
import { sized } from "../../support/sized.ts";
import type { Workerd } from "../../support/workerd.ts";
import { type CaseResult, CELLS, type CellName } from "./cells.ts";

/** The number of cases that apply to each cell, so that a missing one is noticed. */
const COUNTS: Record<CellName, number> = {
  memory: EXPECTED.memory,
  "object's sqlite": EXPECTED.sqlite,
  // With the three for `publish`. Without the 14 for `wake`, the one for `queues`, and the four that need a
  // clock which can be moved.
  "durable object": EXPECTED.sqlite + 3 - 19,
  redis: EXPECTED.redis,
  postgres: EXPECTED.postgres,
  nats: EXPECTED.nats,
};
/** These run a sample in CI. Redis runs all cases on Bun, and the object's SQLite in its own cell. */
const STRIDES: Partial<Record<CellName, number>> = { "durable object": SAMPLE_STRIDE, redis: SAMPLE_STRIDE };
const CELL_TIMEOUT_MS = 600_000;

export const CELL_WORKER = {
  entry: resolve(import.meta.dir, "conformance_worker.ts"),
  objects: { QUEUES: "Queues", INSIDE: "Inside" },
};

/** Runs a cell in the Worker that `start` returns. The stack is disposed of when the cases have run. */
export function registerCell(name: CellName, start: (stack: AsyncDisposableStack) => Promise<Workerd>): void {
  const cell = CELLS[name];
  const stride = sized(STRIDES[name] ?? 1, 1);
  describe(`conformance in workerd: ${name}`, () => {
    let results: ReadonlyMap<string, CaseResult> = new Map();

    beforeAll(async () => {
      await using stack = new AsyncDisposableStack();
      const workerd = stack.adopt(await start(stack), (one) => one.stop());
      const answers = await workerd.json<CaseResult[]>(
        `/run?cell=${encodeURIComponent(name)}&stride=${stride}`,
        {
          method: "POST",
        },
      );
      results = new Map(answers.map((one) => [one.name, one]));
    }, CELL_TIMEOUT_MS);

    const applying = cases.filter((one) => applies(one, { ...cell, isFull: true, start: neverStarted }));
    const expected = [
      "declares what it has, and no more",
      ...sampleOf(applying, stride).map((one) => one.name),
    ];
    for (const one of expected) {
      test(one, () => {
        expect(results.get(one)).toEqual({ name: one, error: null });
      });
    }

    test(`exactly ${COUNTS[name]} of ${cases.length} cases apply`, () => {
      expect([applying.length, results.size]).toEqual([COUNTS[name], expected.length]);
    });
  });
}

function neverStarted(): never {
  throw new Error("Cells run in workerd");
}
