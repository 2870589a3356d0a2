/**
 * Generates backlogs: worlds in which a cron has more jobs than one drain can run. Every handler would
 * succeed, but the jobs differ in their times and requests. In some worlds, one drain meets an outage.
 *
 * @module
 */
import { Dice } from "./dice.ts";
import {
  DATABASE,
  DEFAULT_QUEUE,
  FREE,
  HOST,
  jobs,
  NATS_OVER_WEBSOCKET,
  OVER_HTTP,
  PAID,
} from "./generate_workloads.ts";
import type { Behaviour, CronPlan, FaultPlan, Plan, QueuePlan } from "./plan.ts";

/** The seeds from this one on are backlogs. */
export const FIRST_BACKLOG_SEED = 2_000_000;
/** A drain has to outlast an outage of this many milliseconds. */
export const SHORT_OUTAGE_MS = 3_000;

const fetches = (requests: number, ms = 0): Behaviour => ({ kind: "fetches", requests, ms });
const works = (ms: number, heeds: boolean): Behaviour => ({ kind: "works", ms, heeds });

/** Each returns a function that plans the jobs of one queue. */
const COSTS = {
  "even requests"(dice) {
    const does = fetches(dice.whole(1, 5), dice.pick([0, 0, 150]));
    return () => does;
  },
  "1 to 5 requests": (dice) => () => fetches(dice.whole(1, 5)),
  "every fifth 5 requests": () => (n) => fetches(n % 5 === 4 ? 5 : 1),
  "requests and seconds": (dice) => () => fetches(dice.whole(0, 4), dice.whole(100, 6_000)),
  "no requests": (dice) => () => works(dice.pick([20, 150, 400]), false),
  "1 to 8 s"(dice) {
    const heeds = dice.chance(0.3);
    return () => works(dice.whole(1_000, 8_000), heeds);
  },
  "every sixth 9 s": () => (n) => works(n % 6 === 5 ? 9_000 : 700, false),
} satisfies Record<string, (dice: Dice) => (n: number) => Behaviour>;

/** Makes the first queue of some backlogs one of large batches, whose calls make requests of their own. */
function withCallCosts(plan: Backlog): Backlog {
  const dice = new Dice(plan.seed, "calls");
  const [first, ...others] = plan.queues as [QueuePlan, ...QueuePlan[]];
  if (first.batchSize > 1 || !dice.chance(0.15)) return plan;
  const [least, most] = dice.pick([
    [1, 1],
    [4, 4],
    [8, 8],
    [6, 8],
    [2, 6],
  ] as const);
  const [requests, ms] = [dice.pick([0, 0, 1]), dice.pick([0, 150])];
  const batches = { ...first, batchSize: dice.pick([10, 20, 100]), concurrency: dice.pick([1, 4]) };
  const does = (): Behaviour => ({ kind: "fetches", requests, ofCall: dice.whole(least, most), ms });
  return {
    ...plan,
    queues: [{ ...batches, prefetch: undefined }, ...others],
    jobs: plan.jobs.map((job) => (job.queue === 0 ? { ...job, does: does() } : job)),
  };
}

const BROKERS = {
  HTTP: OVER_HTTP,
  "HTTP without a memo": { ...OVER_HTTP, lacks: ["wake", "memo"] },
  NATS: NATS_OVER_WEBSOCKET,
  database: DATABASE,
} as const;

export interface Backlog extends Plan {
  readonly costs: keyof typeof COSTS;
  readonly broker: keyof typeof BROKERS;
}

export function generateBacklog(seed: number): Backlog {
  const dice = new Dice(seed, "backlog");
  const costs = dice.pick(Object.keys(COSTS) as Backlog["costs"][]);
  const broker = dice.pick([
    "HTTP",
    "HTTP",
    "HTTP",
    "NATS",
    "NATS",
    "HTTP without a memo",
    "database",
  ] as const);
  const isSlow = costs === "1 to 8 s" || costs === "every sixth 9 s";
  const concurrency = dice.pick(isSlow ? [1, 2, 4, 10] : [1, 4, 10, 20, 50]);
  const batchSize = dice.chance(0.2) ? dice.pick([4, 10]) : 1;
  const queues = Array.from({ length: dice.pick([1, 1, 2, 3]) }, (_, index) => ({
    ...DEFAULT_QUEUE,
    name: `q${index}`,
    concurrency,
    batchSize: index === 0 ? batchSize : 1,
  }));
  const unlimited = { maxRequests: undefined, maxJobs: undefined };
  const cron: CronPlan = {
    ...HOST,
    ...(dice.chance(isSlow ? 0.2 : 0.85) ? FREE : dice.pick([PAID, unlimited])),
    startMs: 1_000,
    queues: queues.map((_, index) => index),
    maxMs: dice.pick([25_000, 50_000, 50_000]),
    everyMs: 60_000,
    signalAfterMs: undefined,
    crashAfterMs: undefined,
  };
  const count = dice.whole(50, 80) + (isSlow ? 15 * concurrency : 0);
  const planned = queues.flatMap((_, queue) => {
    const does = COSTS[costs](dice);
    return Array.from({ length: count / queues.length }, (_, n) => ({
      ...jobs(queue, does(n), 1),
      atMs: 4 * n,
    }));
  });
  const faults = dice.chance(0.45) ? [outage(dice, cron)] : [];
  return withCallCosts({
    seed,
    costs,
    broker,
    ...BROKERS[broker],
    maxInFlight: 0,
    latencyMs: dice.pick([
      [0, 1],
      [2, 10],
      [10, 40],
    ] as const),
    calmMs: faults[0]?.toMs ?? 0,
    queues,
    workers: [],
    drains: [],
    cron,
    jobs: planned,
    tending: [],
    faults,
  });
}

/** One request of the first or second drain fails, or all do for a short time, or for the rest of the drain. */
function outage(dice: Dice, { startMs, everyMs, maxMs }: CronPlan): FaultPlan {
  const drain = dice.pick([0, 1]);
  const bornAt = startMs + drain * everyMs;
  const fault = {
    whose: `cron${drain}`,
    verbs: "all",
    chance: 1,
    keepsContract: true,
    ms: 0,
    kind: "error",
    toMs: bornAt + maxMs,
  } as const;
  // A short outage ends in time for the last verdicts.
  const fromMs = bornAt + dice.whole(0, dice.pick([0, 100, 500, 2_000, 12_000]));
  const nth = dice.whole(
    ...dice.pick([
      [1, 6],
      [1, 20],
      [20, 50],
      [44, 50],
    ] as [number, number][]),
  );
  return dice.weighted<FaultPlan>([
    [5, { ...fault, fromMs: bornAt, nth, kind: dice.pick(["error", "replyLost"]) }],
    [4, { ...fault, fromMs, toMs: fromMs + dice.pick([500, SHORT_OUTAGE_MS]) }],
    [1, { ...fault, fromMs }],
  ]);
}
