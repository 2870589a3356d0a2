/**
 * Tests the checker: it notices brokers that break a promise, repeats a seed exactly, and shrinks failing
 * worlds.
 */
import { describe, expect, test } from "bun:test";
import { sized } from "../../support/sized.ts";
import { generatePlan } from "./generate.ts";
import { hasLimits } from "./generate_limits.ts";
import type { Plan } from "./plan.ts";
import { PLANTED, type Planted, twisted } from "./planted.ts";
import { PLANTED_LIMITS } from "./planted_limits.ts";
import { shrink } from "./shrink.ts";
import { play } from "./world.ts";

const MAX_SEEDS = 400;

describe("a broker is caught that", () => {
  const plans = Array.from({ length: MAX_SEEDS }, (_, index) => generatePlan(index + 1));
  for (const planted of PLANTED) test(planted.name, () => isCaught(planted, plans));
  const limited = plans.filter(hasLimits);
  for (const planted of PLANTED_LIMITS) test(planted.name, () => isCaught(planted, limited));
});

async function isCaught({ breaks, twist, rules }: Planted, plans: readonly Plan[]): Promise<void> {
  let caught: string | undefined;
  for (const plan of plans) {
    const one = twist();
    const { violation } = await play(plan, { tamper: (queue) => twisted(queue, one), keptRules: rules });
    caught = violation?.promised;
    if (caught !== undefined) break;
  }
  expect(breaks as readonly (string | undefined)[]).toContain(caught);
}

test("a seed has the same world each time, to the last event", async () => {
  for (let seed = 1; seed <= sized(10, 40); seed += 1) {
    const lines: string[][] = [[], []];
    for (const own of lines) await play(generatePlan(seed), { trace: (line) => own.push(line) });
    expect(lines[0]).toEqual(lines[1] as string[]);
  }
});

test("different seeds have different worlds", async () => {
  const worlds = new Set<string>();
  for (let seed = 1; seed <= 200; seed += 1) worlds.add(JSON.stringify({ ...generatePlan(seed), seed: 0 }));
  expect(worlds.size).toBe(200);
});

test("a failing world is shrunk and still breaks the same promise", async () => {
  // A broker that accepts every verdict, which is a very simple fault.
  const planted = PLANTED.find(({ breaks }) => breaks.includes("lateFence"));
  const tamper = (queue: Parameters<typeof twisted>[0]) => twisted(queue, planted?.twist() ?? {});
  for (let seed = 1; seed <= MAX_SEEDS; seed += 1) {
    const plan = generatePlan(seed);
    const { violation } = await play(plan, { tamper });
    if (violation === undefined) continue;
    const small = await shrink(plan, violation.promised, (one) => play(one, { tamper }));
    expect((await play(small, { tamper })).violation?.promised).toBe(violation.promised);
    expect(small.jobs.length).toBeLessThanOrEqual(plan.jobs.length / 2);
    expect(small.jobs.length + small.faults.length + small.workers.length).toBeLessThan(
      plan.jobs.length + plan.faults.length + plan.workers.length,
    );
    return;
  }
  throw new Error("no seed met the planted fault");
});
