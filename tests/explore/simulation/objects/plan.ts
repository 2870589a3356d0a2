/**
 * Generates busy apps for the object of `EDDY_DRAINS`. Each timeout is well above its handler's own time,
 * unless the queue's service hangs.
 *
 * @module
 */
import type { WorkersPlan } from "../../../../runtimes/platform/cloudflare/limits.ts";
import { Dice } from "../dice.ts";

export const FIRST_OBJECT_SEED = 3_000_000;
export const CRON_MS = 60_000;

export type Range = readonly [least: number, most: number];

export interface AppQueue {
  readonly name: string;
  /** How a handler makes its calls. With `never` it waits as long for something else. */
  readonly fetches:
    | "once"
    | "late"
    | "series"
    | "parallel"
    | "sometimes"
    | "never"
    | "hangs"
    | "steps"
    | "batch";
  readonly callMs: Range;
  readonly concurrency: number;
  readonly timeoutMs?: number | undefined;
  /** How long it waits for a full batch. */
  readonly waitMs?: number | undefined;
  readonly perSecond?: number | undefined;
  readonly keys?: readonly string[] | undefined;
  /** The interval of its schedule, whose jobs end at once. */
  readonly everyMs?: number | undefined;
  /** The share of its jobs that enqueue a mail. */
  readonly mailShare?: number;
  /** True if a new job follows each one that ends, until `busyMs`. */
  readonly staysBusy?: boolean;
  readonly arrivals: readonly Arrival[];
}

export interface Arrival {
  readonly atMs: number;
  readonly count: number;
  readonly delayMs?: number;
  /** True if no poke follows, as with a producer on another host. */
  readonly isSilent?: boolean;
}

export interface BrokerFault {
  readonly kind: "503" | "silence" | "refusal" | "lost reply";
  readonly fromMs: number;
  readonly toMs: number;
  /** The share of the requests that fail. */
  readonly share: number;
}

/** Strikes the first alarms that are due from this time on. */
export interface AlarmFault {
  readonly fromMs: number;
  readonly count: number;
  /** Without it they are lost. */
  readonly lateMs?: number | undefined;
}

export interface ObjectPlan {
  readonly seed: number;
  readonly plan: WorkersPlan;
  /** True if the broker takes one request for each drain, as NATS does. */
  readonly isSocket: boolean;
  /** The time to the broker, one way. */
  readonly latencyMs: Range;
  /** No job arrives after this time. */
  readonly busyMs: number;
  readonly queues: readonly AppQueue[];
  readonly brokerFault?: BrokerFault | undefined;
  readonly alarmFault?: AlarmFault | undefined;
}

export function generateObjectPlan(seed: number): ObjectPlan {
  const dice = new Dice(seed, "object");
  const fault = dice.pick(["none", "none", "none", "outage", "errors", "alarm"]);
  const fromMs = dice.whole(0, 25_000);
  const toMs = fromMs + dice.whole(500, dice.pick([8_000, 8_000, 30_000, 70_000]));
  const busyMs = fault === "none" ? dice.whole(20_000, 70_000) : nextCronAt(toMs) + 40_000;
  return {
    seed,
    plan: dice.pick(["free", "paid"]),
    isSocket: dice.chance(0.3),
    latencyMs: [1, dice.pick([3, 10, 30])],
    busyMs,
    ...(fault === "outage" && {
      brokerFault: { kind: dice.pick(["503", "503", "silence", "refusal"]), fromMs, toMs, share: 1 },
    }),
    ...(fault === "errors" && {
      brokerFault: {
        kind: dice.pick(["503", "503", "lost reply"]),
        fromMs,
        toMs,
        share: dice.pick([0.2, 0.5]),
      },
    }),
    ...(fault === "alarm" && {
      alarmFault: { fromMs, count: dice.pick([1, 1, 2]), lateMs: dice.pick([undefined, 1_500, 50_000]) },
    }),
    queues: generateQueues(dice, busyMs),
  };
}

function generateQueues(dice: Dice, busyMs: number): AppQueue[] {
  const maybe = <T>(share: number, value: T) => (dice.chance(share) ? value : undefined);
  const arrivals = (times: number, most: number): Arrival[] =>
    Array.from({ length: times }, () => ({ atMs: dice.whole(0, busyMs), count: dice.whole(1, most) }));
  const fetches = dice.pick(["once", "once", "sometimes", "late", "series", "parallel", "never"] as const);
  const concurrency = dice.pick(fetches === "never" ? [1, 8] : [1, 4, 8, 20]);
  const queues: (AppQueue | undefined)[] = [
    maybe(0.9, {
      name: "summaries",
      fetches,
      callMs: [2_000, 10_000],
      concurrency,
      timeoutMs: maybe(0.8, fetches === "series" ? 40_000 : dice.pick([15_000, 30_000])),
      mailShare: dice.pick([0, 0.1]),
      staysBusy: true,
      arrivals: [{ atMs: dice.whole(0, 5_000), count: concurrency + 2 }],
    }),
    maybe(0.5, {
      name: "webhooks",
      fetches: dice.pick(["once", "once", "series", "parallel"] as const),
      callMs: [20, 600],
      concurrency: 10,
      timeoutMs: 10_000,
      keys: maybe(0.5, ["large", "large", "large", "second", "third"]),
      arrivals: arrivals(2, 25),
    }),
    {
      name: "mails",
      fetches: "once",
      callMs: [20, 80],
      concurrency: dice.pick([1, 10]),
      timeoutMs: 5_000,
      perSecond: maybe(0.6, 2),
      arrivals: [...arrivals(dice.whole(1, 6), 1), ...arrivals(1, 8)],
    },
    maybe(0.5, {
      name: "reports",
      fetches: "never",
      callMs: [100_000, 100_000],
      concurrency: 1,
      everyMs: 10_000,
      arrivals: dice.chance(0.3) ? [{ atMs: dice.whole(0, 15_000), count: 1 }] : [],
    }),
    maybe(0.3, {
      name: "orders",
      fetches: "steps",
      callMs: [50, 800],
      concurrency: dice.pick([1, 5]),
      timeoutMs: 5_000,
      arrivals: arrivals(2, 3),
    }),
    maybe(0.3, {
      name: "pushes",
      fetches: "batch",
      callMs: [20, 300],
      waitMs: maybe(0.5, 1_000),
      concurrency: dice.pick([1, 3]),
      timeoutMs: 5_000,
      arrivals: arrivals(2, 12),
    }),
    maybe(0.25, {
      name: "translations",
      fetches: dice.pick(["once", "late", "steps", "batch"] as const),
      callMs: [1_000, 6_000],
      concurrency: dice.pick([2, 10]),
      timeoutMs: 10_000,
      perSecond: maybe(0.3, 1),
      arrivals: arrivals(1, 12),
    }),
    maybe(0.1, {
      name: "pings",
      fetches: "hangs",
      // Its calls never end, but may hold up others no longer than a slow call does.
      callMs: [10_000, 10_000],
      concurrency: 10,
      timeoutMs: 5_000,
      arrivals: arrivals(1, 8),
    }),
    ...Array.from({ length: dice.pick([0, 1, 5]) }, (_, index) => ({
      name: `rare${index}`,
      fetches: dice.pick(["once", "never"] as const),
      callMs: [1, 100] as const,
      concurrency: 1,
      arrivals: arrivals(dice.whole(0, 1), 1).map((one) => ({
        ...one,
        ...dice.pick([{}, { delayMs: dice.whole(1, 20_000) }, { isSilent: true }]),
      })),
    })),
  ];
  const present = queues.filter((one) => one !== undefined);
  // The first queue of an app is opened first.
  return [...present.splice(dice.whole(0, present.length - 1)), ...present];
}

/** Returns the time of the first cron after this one. */
export function nextCronAt(ms: number): number {
  return (Math.floor(ms / CRON_MS) + 1) * CRON_MS;
}
