/**
 * Compares a reading of all queues with earlier ones: how fast the numbers change, and which queue needs
 * attention first.
 *
 * @module
 */

import type { QueueSizes } from "../../../src/broker.ts";
import type { QueueReport } from "../../../src/http/monitoring/queue_reports.ts";
import type { QueueStats } from "../../../src/worker/events.ts";
import type { QueueActivity } from "../../../src/worker/history/activity.ts";

/** Changes are averages over this time, in milliseconds. Shorter ones would flicker. */
const COMPARED_MS = 10_000;

/** From this age on, a waiting job brings its queue to the top, in milliseconds. */
const LATE_MS = 10_000;

const COUNTED_STATES = ["ready", "delayed", "held", "dead"] as const;

/** One queue, as `top` shows it. */
export interface TopQueue {
  readonly queue: string;
  /** `null` if the queue does not exist yet, or its broker cannot count jobs. */
  readonly sizes: QueueSizes | null;
  /** Why the queue could not be read. */
  readonly error?: string;
  /** The age of the ready job that runs next, in milliseconds. */
  readonly oldestMs?: number;
  /** The change of each size in jobs per second. Left out in the first reading. */
  readonly perSecond?: Readonly<Record<(typeof COUNTED_STATES)[number], number>>;
  /** The work of the worker that was asked. */
  readonly worker?: RecentWork;
  /** The work of all workers, from the history in the store. */
  readonly activity?: QueueActivity;
  readonly runs?: QueueReport["runs"];
}

/** A worker's work of late. A field is left out if there was nothing to measure. */
interface RecentWork {
  readonly running: number;
  readonly donePerSecond?: number;
  /** Failed attempts, also those that are retried. */
  readonly failedPerSecond?: number;
  /** The jobs that a claim brought, without empty claims. */
  readonly jobsPerClaim?: number;
  /** Results travel with claims, so these are nearly all of the requests. */
  readonly claimsPerJob?: number;
  /** The average time of a job. */
  readonly jobMs?: number;
}

interface Reading {
  /** Milliseconds on a clock that never goes back. */
  readonly at: number;
  readonly reports: ReadonlyMap<string, QueueReport>;
}

/** Remembers the readings of the last seconds. */
export class RecentReadings {
  #readings: readonly Reading[] = [];

  /**
   * Adds a reading. Returns its queues, those that need attention first.
   *
   * @param at milliseconds on a clock that never goes back.
   * @param wallNow Unix milliseconds.
   */
  add(reports: readonly QueueReport[], at: number, wallNow: number): readonly TopQueue[] {
    const reading = { at, reports: new Map(reports.map((one) => [one.queue, one])) };
    const all = isRestarted(reading, this.#readings.at(-1)) ? [reading] : [...this.#readings, reading];
    // The first one is as old as the compared time, or older if readings are rare.
    const first = all.findLastIndex((one) => at - one.at >= COMPARED_MS);
    this.#readings = all.slice(Math.max(0, first));
    const before = this.#readings[0]!;
    const seconds = (at - before.at) / 1_000;
    return reports
      .map((report) => compared(report, before.reports.get(report.queue), seconds, wallNow))
      .sort(byAttention);
  }
}

/** True if the worker was started again since the last reading. It then counts from 0. */
function isRestarted(now: Reading, before: Reading | undefined): boolean {
  return [...now.reports.values()].some(({ queue, stats }) => {
    const earlier = before?.reports.get(queue)?.stats;
    return stats !== null && earlier != null && stats.claims < earlier.claims;
  });
}

function compared(
  { queue, sizes, stats, activity, runs, error }: QueueReport,
  before: QueueReport | undefined,
  seconds: number,
  wallNow: number,
): TopQueue {
  const earlier = seconds > 0 ? before : undefined;
  const change = (state: (typeof COUNTED_STATES)[number]) =>
    (sizes![state] - earlier!.sizes![state]) / seconds;
  const isComparable = sizes !== null && earlier !== undefined && earlier.sizes !== null;
  return {
    queue,
    sizes,
    ...(error && { error }),
    // The clocks may differ.
    ...(sizes?.oldestAt === undefined ? {} : { oldestMs: Math.max(0, wallNow - sizes.oldestAt) }),
    ...(isComparable
      ? {
          perSecond: {
            ready: change("ready"),
            delayed: change("delayed"),
            held: change("held"),
            dead: change("dead"),
          },
        }
      : {}),
    ...(activity && { activity }),
    ...(runs && { runs }),
    ...(stats === null ? {} : { worker: workOf(stats, earlier?.stats ?? undefined, seconds) }),
  };
}

function workOf(stats: QueueStats, before: QueueStats | undefined, seconds: number): RecentWork {
  const { running, averageMs } = stats;
  const now = { running, ...(averageMs === undefined ? {} : { jobMs: averageMs }) };
  if (before === undefined) return now;
  const grown = (...names: ("claims" | "emptyClaims" | "received" | "acked" | "retried" | "dead")[]) =>
    names.reduce((sum, name) => sum + stats[name] - before[name], 0);
  const claims = grown("claims");
  const received = grown("received");
  return {
    ...now,
    donePerSecond: grown("acked") / seconds,
    failedPerSecond: grown("retried", "dead") / seconds,
    ...(received > 0
      ? {
          jobsPerClaim: received / Math.max(1, claims - grown("emptyClaims")),
          claimsPerJob: claims / received,
        }
      : {}),
  };
}

/**
 * Sorts queues with new dead letters or failing runs first, then by how long the next job has waited, then by
 * dead letters. Numbers that change all the time have no influence, so that the order is calm.
 */
function byAttention(a: TopQueue, b: TopQueue): number {
  return (
    Number(hasNewDead(b)) - Number(hasNewDead(a)) ||
    Number(b.runs !== undefined) - Number(a.runs !== undefined) ||
    lateness(b) - lateness(a) ||
    (b.sizes?.dead ?? 0) - (a.sizes?.dead ?? 0) ||
    (a.queue < b.queue ? -1 : 1)
  );
}

/** True if there were more dead letters than some seconds ago. */
export function hasNewDead({ perSecond }: TopQueue): boolean {
  return perSecond !== undefined && perSecond.dead > 0;
}

function lateness({ oldestMs = 0 }: TopQueue): number {
  return oldestMs >= LATE_MS ? oldestMs : 0;
}
