/**
 * Adds limits over all workers, keys, unique ids and pauses for a time to some worlds. It has random numbers
 * of its own, so the others stay as they are.
 *
 * @module
 */
import type { QueueRules, Rate } from "../../../src/broker.ts";
import { Dice } from "./dice.ts";
import type { JobPlan, Plan, QueuePlan, TendingPlan } from "./plan.ts";

/** The share of the worlds that have limits. */
const SHARE = 0.25;

/** The traits that the jobs of a queue share. */
interface Kind {
  readonly hasKeys: boolean;
  /** The ids that several jobs have. */
  readonly unique: Pick<NonNullable<JobPlan["unique"]>, "until"> | undefined;
}

/** True if a world has any of this. */
export function hasLimits(plan: Plan): boolean {
  return plan.queues.some(({ rules }) => rules !== undefined);
}

export function withLimits(plan: Plan): Plan {
  const dice = new Dice(plan.seed, "limits");
  if (!dice.chance(SHARE)) return plan;
  const kinds = plan.queues.map((): Kind => {
    const until = dice.pick(["untilStarted", "latest"] as const);
    return { hasKeys: dice.chance(0.75), unique: dice.chance(0.3) ? { until } : undefined };
  });
  const more = dice.chance(0.5) ? moreJobs(dice, plan) : [];
  const isCalm = plan.calmMs === 0;
  const jobs = [...plan.jobs, ...more].map((job): JobPlan => {
    const { hasKeys, unique } = kinds[job.queue] as Kind;
    const key = hasKeys && dice.chance(0.85) ? dice.pick(["a", "a", "a", "b", "b", "c", "d"]) : undefined;
    const pausesMs = !isCalm && dice.chance(0.03) ? dice.whole(1, 3_000) : undefined;
    const own = { ...job, key, pausesMs };
    if (unique === undefined || !dice.chance(0.5)) return own;
    const id = `u${dice.whole(0, 1)}`;
    return { ...own, ownId: false, cancelAfterMs: undefined, unique: { ...unique, id } };
  });
  const queues = plan.queues.map((queue, index) => limited(dice, queue, kinds[index] as Kind));
  const tending = [...plan.tending, ...(dice.chance(0.2) ? [pause(dice, plan)] : [])];
  return { ...plan, queues, jobs, tending };
}

export function withoutLimits(plan: Plan): Plan {
  return {
    ...plan,
    queues: plan.queues.map(({ rules: _, ...queue }) => queue),
    jobs: plan.jobs.map(({ key: _, unique: __, pausesMs: ___, ...job }) => job),
    tending: plan.tending.filter((one) => one.kind !== "pause" || !one.endsItself),
  };
}

function limited(dice: Dice, queue: QueuePlan, { hasKeys, unique }: Kind): QueuePlan {
  const rules: QueueRules = {
    ...(dice.chance(0.4) && { running: dice.whole(1, 4) }),
    ...(dice.chance(0.3) && { rate: rate(dice) }),
    ...(hasKeys && dice.chance(0.8) && { perKey: perKey(dice) }),
  };
  const isLimited = [rules.running, rules.rate, rules.perKey?.rate].some((rule) => rule !== undefined);
  return {
    ...queue,
    rules,
    // A worker holds nothing that it does not run.
    claimAhead: queue.claimAhead && !isLimited,
    // The checks tell jobs apart by their lease and id, so no lease may have two with the same id.
    ...(unique && { concurrency: 1, prefetch: 1, batchSize: 1, keepDone: false }),
  };
}

function perKey(dice: Dice): NonNullable<QueueRules["perKey"]> {
  return {
    ...(dice.chance(0.4) && { running: dice.whole(1, 3) }),
    ...(dice.chance(0.5) && { ordered: true }),
    ...(dice.chance(0.25) && { rate: rate(dice) }),
  };
}

function rate(dice: Dice): Rate {
  return { jobs: dice.whole(1, 6), perMs: dice.pick([100, 500, 2_000]) };
}

/** Returns a burst of short jobs. */
function moreJobs(dice: Dice, { queues, calmMs }: Plan): JobPlan[] {
  const queue = dice.whole(0, queues.length - 1);
  const atMs = dice.chance(0.5) ? 0 : dice.whole(0, calmMs);
  return Array.from({ length: dice.whole(5, 25) }, () => ({
    atMs,
    queue,
    priority: "normal",
    delayMs: dice.chance(0.9) ? 0 : dice.whole(1, 1_000),
    ownId: false,
    againAfterMs: undefined,
    does: dice.chance(0.8) ? { kind: "instant" } : { kind: "works", ms: dice.whole(1, 100), heeds: true },
    looks: true,
  }));
}

function pause(dice: Dice, { queues, calmMs }: Plan): TendingPlan {
  const atMs = dice.whole(0, calmMs);
  const queue = dice.whole(0, queues.length - 1);
  return { atMs, queue, kind: "pause", forMs: dice.whole(1, 4_000), endsItself: true };
}
