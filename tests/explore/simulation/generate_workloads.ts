/**
 * Generates workloads: worlds with an app's usual options, few faults, and many jobs of very different
 * lengths. Either a cron with the budget of a host's plan runs them, or workers do.
 *
 * @module
 */
import { Dice } from "./dice.ts";
import type { Behaviour, CronPlan, JobPlan, Plan, QueuePlan, WorkerPlan } from "./plan.ts";

/** The seeds from this one on are workloads. */
export const FIRST_WORKLOAD_SEED = 1_000_000;

/** The defaults of a worker, on a machine with an exact clock. */
export const HOST = {
  skewMs: 0,
  driftPpm: 0,
  early: 0,
  graceMs: 10_000,
  abortWaitMs: 2_000,
  settleWaitMs: 5_000,
} as const;

type BrokerPlan = Pick<Plan, "lacks" | "waits" | "isSocket">;

export const OVER_HTTP: BrokerPlan = { lacks: ["wake"], waits: false };
export const NATS_OVER_WEBSOCKET: BrokerPlan = { lacks: ["fenced", "memo"], waits: true, isSocket: true };
export const DATABASE: BrokerPlan = { lacks: [], waits: false, isSocket: true };

/** Cloudflare's plans. The free plan's processor time allows 50 jobs. */
export const FREE = { maxRequests: 50, maxJobs: 50 } as const;
export const PAID = { maxRequests: 1_000, maxJobs: undefined } as const;

/** A world with its queues, before a scene adds jobs and changes options. */
type Scene = (dice: Dice, plan: Plan) => Plan;

export function generateWorkload(seed: number): Plan {
  const dice = new Dice(seed, "workload");
  const hasCron = dice.chance(0.55);
  const count = dice.weighted([
    [5, 1],
    [3, 2],
    [2, 3],
  ]);
  const more = new Dice(seed, "more");
  const queues = [
    ...Array.from({ length: count }, (_, index) => queuePlan(dice, `q${index}`)),
    ...Array.from({ length: more.chance(0.06) ? 3 : 0 }, (_, index) => batchQueuePlan(more, `b${index}`)),
  ];
  const all = queues.map((_, index) => index);
  const plan: Plan = {
    seed,
    ...dice.weighted([
      [hasCron ? 6 : 3, OVER_HTTP],
      [2, NATS_OVER_WEBSOCKET],
      [hasCron ? 1 : 3, DATABASE],
    ]),
    maxInFlight: 0,
    latencyMs: dice.pick([
      [0, 1],
      [2, 10],
      [10, 40],
    ] as const),
    calmMs: 0,
    queues,
    workers: hasCron ? [] : Array.from({ length: dice.pick([1, 2, 2]) }, (_, i) => workerPlan(dice, all, i)),
    drains: [],
    cron: hasCron ? cronPlan(dice, all) : undefined,
    jobs: [],
    tending: [],
    faults: [],
  };
  const scene = dice.weighted<Scene>([
    [6, mixedTimes],
    [hasCron ? 3 : 0, besideBusy],
    [hasCron ? 3 : 0, fetching],
    [hasCron ? 2 : 0, dying],
    [1.5, slowCleanUp],
    [1.5, timingOut],
    [hasCron ? 1 : 3, blocking],
    [2, frozen],
  ]);
  return scene(dice, plan);
}

export const DEFAULT_QUEUE: Omit<QueuePlan, "name"> = {
  leaseMs: 30_000,
  requestTimeoutMs: 5_000,
  concurrency: 1,
  prefetch: "auto",
  batchSize: 1,
  maxAttempts: 5,
  timeoutMs: undefined,
  settleWithinMs: 250,
  claimAhead: true,
  backoffMs: 250,
  pollMs: [50, 5_000],
  safetyPollMs: 40_000,
};

function queuePlan(dice: Dice, name: string): QueuePlan {
  const leaseMs = dice.pick([30_000, 30_000, 30_000, 10_000, 3_000]);
  return {
    ...DEFAULT_QUEUE,
    name,
    leaseMs,
    requestTimeoutMs: Math.min(5_000, leaseMs / 5),
    concurrency: dice.pick([1, 1, 1, 2, 5]),
    prefetch: dice.chance(0.85) ? "auto" : dice.pick([1, 8]),
    maxAttempts: dice.pick([5, 5, 2]),
  };
}

function batchQueuePlan(dice: Dice, name: string): QueuePlan {
  return { ...queuePlan(dice, name), prefetch: "auto", batchSize: dice.pick([1, 4]) };
}

/** A later worker is idle at first, or starts when the first one has claimed. */
function workerPlan(dice: Dice, queues: readonly number[], index: number): WorkerPlan {
  const startMs = index === 0 ? 0 : dice.pick([0, 1_000, 3_000]);
  return { ...HOST, driftPpm: dice.whole(-1_000, 1_000), startMs, queues, events: [] };
}

/** A drain has the default time of `jobs.drain`, or more than the time between two drains. */
function cronPlan(dice: Dice, queues: readonly number[]): CronPlan {
  const [maxMs, everyMs] = dice.weighted([
    [6, [50_000, 60_000]],
    [1, [240_000, 300_000]],
    [1, [400_000, 300_000]],
  ] as const);
  return {
    ...HOST,
    ...(dice.chance(0.75) ? FREE : PAID),
    startMs: 1_000,
    queues,
    maxMs,
    everyMs,
    signalAfterMs: undefined,
    crashAfterMs: undefined,
    thawsAfterMs: dice.chance(0.3) ? 9_000 : undefined,
  };
}

/** Returns jobs that come at the start, after those that were planned before them. */
export function jobs(queue: number, does: Behaviour, count: number, looks = false): JobPlan {
  return {
    atMs: 0,
    queue,
    priority: "normal",
    delayMs: 0,
    ownId: false,
    againAfterMs: undefined,
    does,
    looks,
    count,
  };
}

function quick(dice: Dice, queue: number, most: number): JobPlan {
  const ms = dice.pick([1, 1, 5, 20, 150]);
  return jobs(queue, { kind: "works", ms, heeds: false }, dice.whole(1, most));
}

/** Puts quick jobs around some jobs of the first queue, and into the other queues. */
function amidQuick(dice: Dice, plan: Plan, others: readonly JobPlan[], most: number): Plan {
  const first = [...others.flatMap((one) => [quick(dice, 0, most / 2), one]), quick(dice, 0, most / 2)];
  const beside = plan.queues.slice(1).map((_, index) => quick(dice, index + 1, most));
  // The calls do not overtake each other.
  const gapMs = plan.cron === undefined ? 0 : 100;
  return { ...plan, jobs: [...first, ...beside].map((one, index) => ({ ...one, atMs: index * gapMs })) };
}

function withFirstQueue(plan: Plan, change: Partial<QueuePlan>): Plan {
  return { ...plan, queues: plan.queues.map((one, index) => (index === 0 ? { ...one, ...change } : one)) };
}

/** Jobs of milliseconds beside jobs of seconds or minutes, which may ignore their signal. */
function mixedTimes(dice: Dice, plan: Plan): Plan {
  const slow = Array.from({ length: dice.pick([1, 1, 2, 3]) }, () => {
    const ms = dice.pick([400, 2_000, 12_000, 25_000, 36_000, 45_000, 60_000, 150_000]);
    const heeds = dice.chance(0.4);
    return jobs(0, { kind: "works", ms, heeds }, dice.pick([1, 1, 1, 4]), heeds || dice.chance(0.2));
  });
  return amidQuick(dice, plan, slow, plan.cron === undefined ? 40 : 60);
}

/** A long job needs renewals, while short jobs in other slots or queues could use up the drain's requests. */
function besideBusy(dice: Dice, plan: Plan): Plan {
  const { leaseMs, concurrency } = plan.queues[0] as QueuePlan;
  const heeds = dice.chance(0.3);
  const ms = leaseMs * dice.pick([1.2, 1.5, 4]);
  const long = jobs(0, { kind: "works", ms, heeds }, dice.pick([1, 1, 2]), heeds);
  const busy = plan.queues.map((_, index) => ({
    ...jobs(index, { kind: "works", ms: dice.pick([150, 150, 400]), heeds: false }, dice.whole(40, 70)),
    atMs: 100,
  }));
  if (busy.length > 1) return { ...plan, jobs: [long, ...busy.slice(1)] };
  return { ...withFirstQueue(plan, { concurrency: Math.max(2, concurrency) }), jobs: [long, ...busy] };
}

/** Handlers that spend the drain's requests, beside a long job that needs some for its lease. */
function fetching(dice: Dice, plan: Plan): Plan {
  const long = jobs(0, { kind: "works", ms: dice.pick([12_000, 36_000]), heeds: dice.chance(0.5) }, 1);
  const fetchers = Array.from({ length: dice.whole(1, 3) }, () => {
    const requests = dice.pick([1, 1, 3, 10, 25, 60]);
    const does: Behaviour = { kind: "fetches", requests, ms: dice.pick([0, 150, 150, 20_000]) };
    const most = does.ms > 1_000 ? 2 : Math.ceil(40 / requests);
    return jobs(dice.whole(0, plan.queues.length - 1), does, dice.whole(1, most));
  });
  return amidQuick(dice, plan, dice.chance(0.7) ? [long, ...fetchers] : fetchers, 10);
}

/** Up to 45 jobs die between two drains, in a queue with `keepDead`. */
function dying(dice: Dice, plan: Plan): Plan {
  const count = dice.pick([5, 45, 45]);
  const waves = Array.from({ length: dice.pick([3, 10]) }, (_, index) => ({
    ...jobs(0, { kind: "deadLetters", ms: 0 }, count),
    atMs: index * (plan.cron as CronPlan).everyMs,
  }));
  const beside = plan.queues.slice(1).map((_, index) => quick(dice, index + 1, 20));
  return {
    ...withFirstQueue(plan, { maxDead: dice.pick([0, 10, 10]), concurrency: dice.pick([1, 2, 5]) }),
    jobs: [...waves, ...beside],
  };
}

/** The clean-up of a `context` outlasts the job's timeout, or its lease. */
function slowCleanUp(dice: Dice, plan: Plan): Plan {
  const change = {
    cleanUpMs: dice.pick([200, 1_500, 4_000, 12_000]),
    timeoutMs: dice.pick([1_000, undefined]),
  };
  const does: Behaviour = { kind: "works", ms: dice.pick([1, 150]), heeds: dice.chance(0.5) };
  const beside = plan.queues.slice(1).map((_, index) => quick(dice, index + 1, 20));
  return { ...withFirstQueue(plan, change), jobs: [jobs(0, does, dice.whole(1, 8)), ...beside] };
}

/** A handler exceeds its timeout, and ends some time later. */
function timingOut(dice: Dice, plan: Plan): Plan {
  const does: Behaviour = { kind: "works", ms: dice.pick([1_500, 3_500, 8_000, 40_000]), heeds: false };
  const late = jobs(0, does, dice.whole(1, 2), dice.chance(0.5));
  return amidQuick(dice, withFirstQueue(plan, { timeoutMs: dice.pick([300, 1_000]) }), [late], 10);
}

/** A handler blocks the event loop beyond its lease, and succeeds. */
function blocking(dice: Dice, plan: Plan): Plan {
  const { leaseMs } = plan.queues[0] as QueuePlan;
  const ms = Math.round(leaseMs * dice.pick([1.1, 1.7, 2.5, 6]));
  const blocks = jobs(0, { kind: "computes", ms, afterMs: dice.pick([0, 20]) }, dice.whole(1, 2));
  const blocked = { ...amidQuick(dice, plan, [blocks], 10), calmMs: 1 };
  if (dice.chance(0.6)) return blocked;
  // The late success must leave other jobs alone: those of its key, and those with its id.
  const link: Partial<JobPlan> = dice.pick([{ key: "a" }, { unique: { id: "u", until: "untilStarted" } }]);
  const others = [
    jobs(0, { kind: "deadLetters", ms: 0 }, 1),
    jobs(0, { kind: "works", ms: 2_000, heeds: false }, 1),
  ];
  const linked = [blocks, ...others].map((one, index) => ({
    ...one,
    ...link,
    count: undefined,
    atMs: index * 2_000,
  }));
  // The checks tell jobs apart by their lease and id, so no lease may have two with the same id.
  const change = link.unique ? { concurrency: 1, prefetch: 1 } : { rules: { perKey: { ordered: true } } };
  return { ...withFirstQueue(blocked, change), jobs: linked };
}

/** A host is frozen while it runs jobs, for less than a lease or for much longer. */
function frozen(dice: Dice, plan: Plan): Plan {
  const heeds = dice.chance(0.5);
  const slow = jobs(0, { kind: "works", ms: dice.pick([2_000, 12_000]), heeds }, dice.whole(1, 3), heeds);
  const [afterMs, forMs] = [dice.whole(1, 3_000), dice.pick([500, 5_000, 40_000, 200_000])];
  const { cron, workers } = plan;
  return {
    ...amidQuick(dice, plan, [slow], 20),
    calmMs: afterMs + (cron === undefined ? 1 : dice.whole(1, 2) * cron.everyMs),
    cron: cron && { ...cron, freeze: { afterMs, forMs } },
    workers: workers.map((one, index) =>
      index === 0 ? { ...one, events: [{ atMs: afterMs, kind: "freeze", forMs }] } : one,
    ),
  };
}
