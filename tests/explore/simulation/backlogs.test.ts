/**
 * Runs some backlogs, and tests that their checks notice a faulty drain.
 * `npm run simulate -- --from 2000000` runs ten thousand.
 */
import { describe, expect, test } from "bun:test";
import { sized } from "../../support/sized.ts";
import { FIRST_BACKLOG_SEED, generateBacklog } from "./generate_backlogs.ts";
import { DEFAULT_QUEUE, FREE, jobs, OVER_HTTP } from "./generate_workloads.ts";
import { PLANTED_DRAINS } from "./planted_drains.ts";
import { play } from "./world.ts";

const SEEDS = sized(200, 1_000);
const plans = Array.from({ length: SEEDS }, (_, index) => generateBacklog(FIRST_BACKLOG_SEED + index));

test(`${SEEDS} backlogs break no promise, and at most 1 % of their jobs are cut short`, async () => {
  const total = { jobs: 0, cutShort: 0 };
  const broken = [];
  for (const plan of plans) {
    const { violation, jobs, cutShort } = await play(plan);
    if (violation) broken.push(`npm run simulate -- --seed ${plan.seed}: ${violation.message}`);
    total.jobs += jobs;
    total.cutShort += cutShort;
  }
  console.log(`${total.cutShort} of ${total.jobs} jobs were cut short`);
  expect(broken).toEqual([]);
  expect(total.cutShort).toBeLessThanOrEqual(total.jobs / 100);
}, 600_000);

/** A batch after a slow job, two after a job with many requests, and an outage at the end of the requests. */
const RARE_SEEDS = [2_000_201, 2_000_033, 2_000_261, 2_000_782];

test.each(RARE_SEEDS)("the rare backlog %d breaks no promise", async (seed) => {
  expect((await play(generateBacklog(seed))).violation?.message).toBeUndefined();
});

test.each(["error", "replyLost"])(
  "three busy queues outlast one %s at each of 50 requests",
  async (kind) => {
    const queues = [0, 1, 2];
    const busy = {
      ...plans[0],
      ...OVER_HTTP,
      isSocket: false,
      latencyMs: [2, 10],
      calmMs: 51_000,
      queues: queues.map((index) => ({ ...DEFAULT_QUEUE, name: `q${index}`, prefetch: 1 })),
      cron: { ...plans[0].cron, ...FREE, maxMs: 50_000, queues },
      jobs: queues.map((index) => jobs(index, { kind: "works", ms: 20, heeds: false }, 20)),
    };
    const broken = [];
    for (let nth = 1; nth <= FREE.maxRequests; nth += 1) {
      const fault = {
        whose: "cron0",
        verbs: "all",
        fromMs: 0,
        toMs: busy.calmMs,
        chance: 1,
        ms: 0,
        kind,
        nth,
      };
      const { violation } = await play({ ...busy, faults: [{ ...fault, keepsContract: true }] });
      if (violation) broken.push(`request ${nth}: ${violation.message}`);
    }
    expect(broken).toEqual([]);
  },
  120_000,
);

describe("a drain is caught that", () => {
  test.each(PLANTED_DRAINS)(
    "$name",
    async (loopFault) => {
      let caught: string | undefined;
      for (const plan of plans.filter(loopFault.showsIn)) {
        caught = (await play(plan, { loopFault })).violation?.promised;
        if (caught === loopFault.breaks) break;
      }
      expect(caught).toBe(loopFault.breaks);
    },
    120_000,
  );
});
