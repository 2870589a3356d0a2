/**
 * Counts deliveries for {@linkcode Rate}: how many more a period has room for, and since when.
 *
 * @module
 */
import type { Rate } from "../../src/broker.ts";

/** Deliveries count for a little longer than a period. Workers start jobs a little after their claim. */
export const PERIOD_FACTOR = 1.015;
/**
 * A key's next job may come this share of a period early, if the one before was claimed late. This is what
 * the longer period leaves over, so `jobs` + 1 jobs of a key never fit into one period.
 */
export const KEY_SLACK = PERIOD_FACTOR - 1;
/**
 * A quick key's claims on Redis and Postgres come a round trip late, which `KEY_SLACK` of a second does not
 * cover. So its jobs may come `slackMs` early, and its period is `extraMs` longer. The difference of the two
 * is a margin for the time between a claim and a start.
 *
 * At 50 a second, a job is due every 21.7 ms. A claim that is 60 ms late brings three, and 51 jobs take
 * at least 1,025 ms. Shorter periods would lose too much to this, and lower rates gain little from it.
 */
export const QUICK_KEY = { maxIntervalMs: 100, minPeriodMs: 1_000, slackMs: 60, extraMs: 85 } as const;
/** Deliveries within this share of a period are counted together. */
export const RATE_GRAIN = 1 / 200;

/** Until when deliveries count, and how many they are, oldest first. */
export type RecentDeliveries = readonly (readonly [until: number, jobs: number])[];

/** Returns how many more deliveries are allowed now. If there are none, `nextAt` says when there will be. */
export function roomFor(
  { jobs }: Rate,
  recent: RecentDeliveries,
  now: number,
): { room: number; nextAt: number } {
  const current = recent.filter(([until]) => until > now);
  let counted = current.reduce((sum, [, count]) => sum + count, 0);
  const room = Math.max(0, jobs - counted);
  let nextAt = now;
  // After a lower limit was set, several have to end.
  for (const [until, count] of current) {
    if (counted < jobs) break;
    counted -= count;
    nextAt = until;
  }
  return { room, nextAt };
}

/** Adds deliveries, and drops those that no longer count. */
export function withDeliveries(
  { perMs }: Rate,
  recent: RecentDeliveries,
  count: number,
  now: number,
): RecentDeliveries {
  const current = recent.filter(([until]) => until > now);
  if (count === 0) return current;
  const grainMs = Math.max(1, Math.ceil(perMs * RATE_GRAIN));
  const until = Math.ceil((now + perMs * PERIOD_FACTOR) / grainMs) * grainMs;
  const last = current.at(-1);
  if (last?.[0] !== until) return [...current, [until, count]];
  return [...current.slice(0, -1), [until, last[1] + count]];
}

/**
 * Returns the deliveries that count when a new rate begins. Each counts for no longer than one of its periods
 * from now. Otherwise a queue could stand still for a day after a period of a day was corrected to a second.
 */
export function underNewRate({ perMs }: Rate, recent: RecentDeliveries, now: number): RecentDeliveries {
  const latest = Math.ceil(now + perMs * PERIOD_FACTOR);
  return recent.map(([until, jobs]) => [Math.min(until, latest), jobs]);
}

/**
 * Returns when the next job of a key may be ready. Call it when a job of the key is claimed: a job that was
 * ready for long must not bring the next one along.
 *
 * @param readyAt the last result for this key, or 0.
 */
export function nextOfKeyAt({ jobs, perMs }: Rate, readyAt: number, now: number): number {
  return Math.max(readyAt, now - perMs * KEY_SLACK) + (perMs * PERIOD_FACTOR) / jobs;
}
