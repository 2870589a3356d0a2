/**
 * Adds to a world what single jobs can do: saves, follow-ups, results, free retries and cancellations. It has
 * random numbers of its own, so the rest of the world stays the same.
 *
 * @module
 */
import { Dice } from "./dice.ts";
import type { Behaviour, FollowPlan, JobPlan, Plan } from "./plan.ts";

/** Half of the worlds have single jobs. */
export function withSingleJobs(plan: Plan): Plan {
  const dice = new Dice(plan.seed, "single jobs");
  if (dice.chance(0.5)) return plan;
  // Where nothing fails, nothing may run again. A batch does, without the job that was cancelled.
  const canCancel = plan.calmMs > 0 || plan.queues.every(({ batchSize }) => batchSize === 1);
  const hasCancels = dice.chance(0.6) && canCancel;
  return {
    ...plan,
    queues: plan.queues.map((queue) => ({ ...queue, keepDone: dice.chance(0.4) })),
    jobs: plan.jobs.map(
      (job): JobPlan => ({
        ...job,
        does: behaviour(dice, job.does),
        follows: dice.chance(0.3) ? followPlan(dice, plan.queues.length) : undefined,
        cancelAfterMs:
          hasCancels && dice.chance(0.3) ? dice.whole(0, dice.pick([5, 100, 1_000, 5_000])) : undefined,
      }),
    ),
  };
}

function behaviour(dice: Dice, does: Behaviour): Behaviour {
  if (does.kind === "retries") return { ...does, free: dice.chance(0.5) };
  if (does.kind === "kills" || !dice.chance(0.4)) return does;
  return {
    kind: "saves",
    saves: dice.whole(1, 6),
    ms: dice.pick([0, 1, 20, 200, 1_000]),
    times: dice.chance(0.6) ? 0 : 1,
  };
}

function followPlan(dice: Dice, queues: number): FollowPlan {
  const queue = () => dice.whole(0, queues - 1);
  const does = Array.from({ length: dice.whole(1, 4) }, () =>
    dice.weighted<Behaviour>([
      [6, { kind: "instant" }],
      [2, { kind: "works", ms: dice.pick([1, 50]), heeds: true }],
      [1, { kind: "throws", times: 1, ms: 0, permanent: false }],
      [0.3, { kind: "deadLetters", ms: 0 }],
    ]),
  );
  return { queue: queue(), does, whenDone: dice.chance(0.6) ? queue() : undefined };
}
