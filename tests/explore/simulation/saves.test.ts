/** Few generated worlds have several saves in flight. In these, all healthy jobs have steps, over a socket. */
import { expect, test } from "bun:test";
import { sized } from "../../support/sized.ts";
import { generatePlan } from "./generate.ts";
import { play } from "./world.ts";

const SEEDS = sized(100, 700);
const STEPS = 3;

function withSteps(plan) {
  const inSteps = ({ ms }) => ({ kind: "steps", steps: STEPS, ms: Math.floor(ms / STEPS), times: 0 });
  return {
    ...plan,
    lacks: [...plan.lacks, "exchange"],
    isSocket: true,
    jobs: plan.jobs.map((job) => (job.does.kind === "works" ? { ...job, does: inSteps(job.does) } : job)),
  };
}

test(`${SEEDS} worlds whose saves overlap break no promise`, async () => {
  const violations = [];
  for (let seed = 1; seed <= SEEDS; seed++) {
    const { violation } = await play(withSteps(generatePlan(seed)));
    if (violation) violations.push(`seed ${seed}: ${violation.promised}: ${violation.message}`);
  }
  expect(violations).toEqual([]);
}, 600_000);
