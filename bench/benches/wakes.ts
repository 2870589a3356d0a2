/**
 * Measures how much more CPU time a run takes with ten times the waits, if its steps use the app's context.
 *
 * @module
 */
import { resolve } from "node:path";
import type { WakesParams } from "../children/wakes.ts";
import { alternate } from "../support/alternate.ts";
import { atMost, type Bench } from "../support/bench.ts";
import { runChild } from "../support/child.ts";
import { median } from "../support/figures.ts";

const NODE: readonly string[] = [resolve(import.meta.dir, "../../node_modules/.bin/node")];
const MAX_RATIO = 12;

export const wakes: Bench = {
  name: "wakes",
  title: "the CPU time for ten times the waits, in a run whose steps use the context",
  async run(context) {
    const few = context.pick(40, 40, 2);
    for (const reader of ["step", "run"] as const) {
      const measure = (waits: number) => async () => {
        const params: WakesParams = { reader, waits, warmUp: few };
        return (await runChild<{ cpuMs: number }>("wakes.ts", params, { command: NODE })).cpuMs;
      };
      const times = await alternate(context.rounds, [measure(few), measure(few * 10)]);
      const [small, large] = times.map(median) as [number, number];
      context.row({
        case: `${few * 10} waits, ${reader === "step" ? "the step's context" : "run.context"}`,
        value: large,
        unit: "ms",
        against: "a tenth of them",
        ratio: large / small,
        ...(reader === "step" && { bar: atMost(large / small, MAX_RATIO, "×") }),
      });
    }
    context.note("One small step and one child job in turn, in a worker on Node with the memory broker.");
  },
};
