/**
 * When a worker or a drain polls an empty queue, and which jobs a drain waits for. Pure.
 *
 * @module
 */

import type { KeyLimit } from "../broker.ts";
import { doubledMs, jittered } from "../util/jitter.ts";
import type { QueueState } from "./queue_state.ts";
import { NEVER } from "./times.ts";

/**
 * A job that is due is claimed this much later, in milliseconds, so that the broker's clock has passed its
 * time too.
 */
export const DUE_MARGIN_MS = 2;

/**
 * Returns how long to wait before the next poll, in milliseconds. The gaps grow while the queue is empty.
 *
 * @param emptyPolls How many polls in a row found nothing, from 1 on.
 * @param random A number in [0, 1). It keeps a fleet of workers from polling in step.
 * @param isWatched True if the broker reports new work. Then polling is only a safety net.
 * @param nextDueMs In how many milliseconds a delayed job is due, if the broker knows of one.
 */
export function nextPollMs(
  emptyPolls: number,
  random: number,
  limits: { readonly pollMinMs: number; readonly pollMaxMs: number; readonly safetyPollMs: number },
  isWatched: boolean,
  nextDueMs: number | undefined,
): number {
  const gapMs = isWatched ? limits.safetyPollMs : doubledMs(emptyPolls, limits.pollMinMs, limits.pollMaxMs);
  const jitteredMs = jittered(gapMs, random, 0.75);
  return nextDueMs === undefined ? jitteredMs : Math.min(jitteredMs, Math.max(0, nextDueMs) + DUE_MARGIN_MS);
}

// --- drains ---

/** A delayed job is worth waiting for if it is due within this time, in milliseconds. */
export const DUE_SOON_MS = 10_000;
/** Brokers make the period of a rate a little longer. */
const RATE_PERIOD_MARGIN = 1.1;
/** The gaps between polls that cost no request, and between those that do, in milliseconds. */
const LOCAL_POLL_GAP_MS = 1_000;
const REMOTE_POLL_GAP_MS = { least: 1_000, most: 5_000 } as const;

type RateLimitState = Pick<QueueState, "options" | "dueInMs" | "hasBacklog" | "hadKeys" | "keyIntervalMs">;

/** True if the queue's last claim probably came back empty because of a rate limit. */
export function isRateLimited({ options, dueInMs, hasBacklog, keyIntervalMs = 0 }: RateLimitState): boolean {
  const { rate, perKey } = options.settings.rules ?? {};
  const periodMs = Math.max(rate?.perMs ?? 0, rateIntervalMs(perKey), keyIntervalMs);
  return hasBacklog !== false && dueInMs < periodMs * RATE_PERIOD_MARGIN;
}

/** Returns the time between two jobs of a key with this limit, in milliseconds. */
export function rateIntervalMs({ rate }: Pick<KeyLimit, "rate"> = {}): number {
  return rate === undefined ? 0 : rate.perMs / rate.jobs;
}

/**
 * True if the due time may come from the rate of a single key, which only the broker knows. A drain whose jobs
 * have no keys spends no request on that question.
 */
export function mayHaveKeyRate(queue: RateLimitState): boolean {
  const { keyIntervalMs, hadKeys, hasBacklog, dueInMs } = queue;
  const isUnknown = keyIntervalMs === undefined && hadKeys !== false && hasBacklog !== false;
  return isUnknown && dueInMs > 0 && dueInMs < NEVER && !isRateLimited(queue);
}

/** True if a distant due time may come from a lease or a delayed job, and not from the rate limit. */
export function needsBacklogCheck(queue: QueueState): boolean {
  const { lastClaim, takesJobs, holdsNoLease, hasBacklog, dueInMs } = queue;
  return (
    lastClaim === "drained" &&
    takesJobs &&
    holdsNoLease &&
    hasBacklog === undefined &&
    dueInMs > DUE_SOON_MS &&
    isRateLimited(queue)
  );
}

/**
 * Returns when the next job is due that is worth waiting for.
 *
 * @param withDelayed True if retries and delayed jobs are. Otherwise only rate-limited jobs are.
 */
export function awaitedJobDueAt(queue: QueueState, withDelayed: boolean): number {
  const { nextJobDueAt, dueInMs, retryAt, limits } = queue;
  const isLimited = isRateLimited(queue) || mayHaveKeyRate(queue);
  if (!withDelayed) return isLimited ? nextJobDueAt : NEVER;
  return Math.min(retryAt, isDueSoon(dueInMs, limits.leaseMs) || isLimited ? nextJobDueAt : NEVER);
}

/** True if a job that is due in this time is worth waiting for. */
export function isDueSoon(dueInMs: number, leaseMs: number): boolean {
  // The end of another worker's lease is reported like a due job. While it is renewed, it is further away.
  return dueInMs > 0 && dueInMs <= Math.min(DUE_SOON_MS, leaseMs / 2);
}

/** Returns the gap before the next poll, in milliseconds. It grows while the queue stays empty. */
export function pollGapMs(
  { options }: Pick<QueueState, "options">,
  emptyPolls: number,
  isRemote: boolean,
): number {
  const leastMs = Math.max(options.pollMinMs, isRemote ? REMOTE_POLL_GAP_MS.least : 0);
  const mostMs = Math.min(options.pollMaxMs, isRemote ? REMOTE_POLL_GAP_MS.most : LOCAL_POLL_GAP_MS);
  return Math.max(leastMs, doubledMs(emptyPolls, leastMs, mostMs));
}

/** Returns when a poll costs no extra request, because it takes the place of a renewal. */
export function pollWithRenewalAt({ can, leases }: QueueState, now: number): number {
  if (!can.exchange) return NEVER;
  // Earlier than the renewal, even if the timer is late.
  const times = leases.map(({ renewAt, sentAt }) => sentAt + (renewAt - sentAt) * 0.95);
  return Math.min(...times.filter((at) => at > now));
}
