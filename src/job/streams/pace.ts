/**
 * Decides how often a job saves or publishes its output, and how often a stream polls the job.
 *
 * @module
 */

/** The shortest time between two saves, and between two polls, in milliseconds. */
export const LIVE_MS = 100;

/** A job publishes its text this often, in milliseconds. After a pause, a burst may go at once. */
export const PUBLISH_MS = 200;
export const PUBLISH_BURST = 4;
/**
 * When a job saves published text, in milliseconds: at the latest, if nobody listens, and if no more comes.
 */
export const SAVE_PUBLISHED_MS = { latest: 15_000, unheard: 2_000, quiet: 1_000 } as const;

/** Text, progress and notes get requests of their own until a drain has used this share of its requests. */
const LIVE_SHARE = 0.5;
/** How often the time between those saves doubles until then. */
const DOUBLINGS = 8;

/** The longest times between two polls, in milliseconds. */
const LONGEST_PAUSE_MS = { running: 1_000, waiting: 5_000, sleeping: 30_000 } as const;
/** A pause is this share of the time for which nothing has changed. */
const QUIET_SHARE = 0.2;
/** Each poll reads the whole job. A stream reads at most this many characters per millisecond. */
const READ_PER_MS = 500;

/** Returns how long a change waits for its save, in milliseconds. Another request may take it along. */
export function saveWithinMs(usedShareOfRequests: number): number {
  const used = usedShareOfRequests / LIVE_SHARE;
  return used < 1 ? LIVE_MS * 2 ** (DOUBLINGS * used) : Infinity;
}

export interface Activity {
  /** A waiting job can go on at any moment, and a sleeping one when it is due. */
  readonly kind: keyof typeof LONGEST_PAUSE_MS;
  /** Unix milliseconds. */
  readonly dueAt?: number | undefined;
  /** The characters that a poll reads. */
  readonly size: number;
}

/** Returns the time until the next poll, in whole milliseconds. `changedAt` is the time of the last event. */
export function pollInMs(activity: Activity, changedAt: number, now: number): number {
  const { kind, dueAt = Infinity } = activity;
  // The broker's clock may be behind, so that a job seems overdue.
  const pauseMs = Math.min((now - changedAt) * QUIET_SHARE, LONGEST_PAUSE_MS[kind], Math.abs(dueAt - now));
  return Math.ceil(Math.max(leastPauseMs(activity), pauseMs));
}

/** Returns the time between two polls that even a reported change does not shorten, in milliseconds. */
export function leastPauseMs({ size }: Activity): number {
  return Math.max(LIVE_MS, size / READ_PER_MS);
}
