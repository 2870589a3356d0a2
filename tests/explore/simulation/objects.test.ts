/** Runs busy apps in the rounds of an object: a share of the seeds, and small worlds that few seeds reach. */
import { expect, test } from "bun:test";
import { sized } from "../../support/sized.ts";
import { type AppQueue, FIRST_OBJECT_SEED, type ObjectPlan } from "./objects/plan.ts";
import { ObjectWorld } from "./objects/world.ts";
import { playSeeds } from "./pool.ts";

const SEEDS = sized(60, 1_000);

test(`${SEEDS} busy apps keep every promise`, async () => {
  const { played, failed, starts } = await playSeeds({ from: FIRST_OBJECT_SEED, count: SEEDS, processes: 1 });
  expect([played, failed]).toEqual([SEEDS, []]);
  expect(starts).toBeGreaterThan(50 * SEEDS);
}, 900_000);

const IDLE: AppQueue = { name: "reports", fetches: "never", callMs: [1, 1], concurrency: 1, arrivals: [] };
const LONG: AppQueue = {
  ...IDLE,
  name: "videos",
  callMs: [100_000, 100_000],
  arrivals: [{ atMs: 500, count: 1 }],
};

async function violationsOf(parts: Partial<ObjectPlan> & Pick<ObjectPlan, "queues">) {
  const plan: ObjectPlan = {
    seed: 1,
    plan: "free",
    isSocket: false,
    latencyMs: [1, 10],
    busyMs: 100_000,
    ...parts,
  };
  return (await new ObjectWorld(plan).play()).what;
}

test("a queue whose slot is taken misses no occurrence", async () => {
  expect(await violationsOf({ queues: [{ ...LONG, everyMs: 10_000 }] })).toBeUndefined();
});

test("a schedule goes on after random errors, beside a long job", async () => {
  const brokerFault = { kind: "503", fromMs: 9_000, toMs: 35_000, share: 0.3 } as const;
  const queues = [LONG, { ...IDLE, everyMs: 2_000 }];
  for (let seed = 1; seed <= 8; seed++)
    expect(await violationsOf({ seed, brokerFault, queues })).toBeUndefined();
}, 60_000);

test("a new schedule begins by the next cron, if a fault has put off its first write", async () => {
  const brokerFault = { kind: "refusal", fromMs: 0, toMs: 59_999, share: 1 } as const;
  expect(await violationsOf({ brokerFault, queues: [{ ...IDLE, everyMs: 10_000 }] })).toBeUndefined();
});

test.each(["503", "silence"] as const)(
  "a queue whose opening met with %s is opened later, beside a backlog",
  async (kind) => {
    const queues: AppQueue[] = [
      { ...LONG, callMs: [3_000, 3_000], staysBusy: true, arrivals: [{ atMs: 500, count: 2 }] },
      { ...IDLE, arrivals: [{ atMs: 11_000, count: 1 }] },
    ];
    for (let toMs = 15_000; toMs <= 27_000; toMs += 2_000)
      expect(
        await violationsOf({ brokerFault: { kind, fromMs: 11_000, toMs, share: 1 }, queues }),
      ).toBeUndefined();
  },
  60_000,
);

test("a queue that the broker refused for a moment goes on, beside a long job", async () => {
  const brokerFault = { kind: "refusal", fromMs: 4_000, toMs: 6_000, share: 1 } as const;
  const arrivals = [1_000, 5_000].map((atMs) => ({ atMs, count: 1 }));
  const queues = [LONG, { ...IDLE, arrivals }, { ...IDLE, name: "unopened", arrivals: arrivals.slice(1) }];
  expect(await violationsOf({ brokerFault, queues })).toBeUndefined();
});
