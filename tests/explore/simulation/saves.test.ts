/** Few generated worlds have several saves in flight. In these, all healthy jobs save their work, over a socket. */
import { expect, test } from "bun:test";
import { sized } from "../../support/sized.ts";
import { generatePlan } from "./generate.ts";
import { play } from "./world.ts";

const SEEDS = sized(100, 700);
const SAVES = 3;

function withSaves(plan) {
  const saving = ({ ms }) => ({ kind: "saves", saves: SAVES, ms: Math.floor(ms / SAVES), times: 0 });
  return {
    ...plan,
    lacks: [...plan.lacks, "exchange"],
    isSocket: true,
    jobs: plan.jobs.map((job) => (job.does.kind === "works" ? { ...job, does: saving(job.does) } : job)),
  };
}

test(`${SEEDS} worlds whose saves overlap break no promise`, async () => {
  const violations = [];
  for (let seed = 1; seed <= SEEDS; seed++) {
    const { violation } = await play(withSaves(generatePlan(seed)));
    if (violation) violations.push(`seed ${seed}: ${violation.promised}: ${violation.message}`);
  }
  expect(violations).toEqual([]);
}, 600_000);
