import { cases } from "../../../adapters/conformance/cases.ts";
import {
  applies,
  checkDeclared,
  type EngineUnderTest,
  type Harness,
  runCase,
} from "../../../adapters/conformance/run_cases.ts";
import { sampleOf } from "../../brokers/conformance/sample.ts";
import type { CaseResult, Cell } from "./cells.ts";

/** Runs the applicable cases or a sample of them, and checks that the broker declares its capabilities. */
export async function runCell(cell: Cell, stride: number, engine: EngineUnderTest): Promise<CaseResult[]> {
  const harness: Harness = { ...cell, isFull: true, start: async () => engine };
  const results: CaseResult[] = [];
  const attempt = async (name: string, run: () => Promise<void> | void) => {
    try {
      await run();
      results.push({ name, error: null });
    } catch (error) {
      results.push({ name, error: error instanceof Error ? `${error.name}: ${error.message}` : "no error" });
    }
  };
  await attempt("declares what it has, and no more", () => checkDeclared(cases, harness, engine.connect()));
  const waiting = sampleOf(
    cases.filter((one) => applies(one, harness)),
    stride,
  ).values();
  const work = async () => {
    for (const one of waiting) await attempt(one.name, () => runCase(one, harness, engine));
  };
  // On a real clock, cases mostly wait. A clock that they move can serve only one at a time.
  await Promise.all(Array.from({ length: cell.lacks.simulatedTime === undefined ? 1 : 4 }, work));
  return results;
}
