/**
 * Estimates how many connections one queue needs, and how many calls they can serve. Pure.
 *
 * @module
 */
import { TARGET_BATCH_MS } from "../../prefetch.ts";
import { ratedCallsClaimed, waitsBeforeClaim } from "./rates.ts";
import type { ConnectionUse } from "./use.ts";

/** Times are uneven, so the time before a request is planned this many times over. */
const LEAD_TIME_FACTOR = 3;
/** Each call that is late with its request lets this many more start. Such a queue soon has all its slots. */
const STARTS_PER_LATE_CALL = 8;

/** Returns how many more calls may start if the queue has this many connections, including its open ones. */
export function callsThatFit(use: ConnectionUse, connections: number, now: number): number {
  const served = Math.floor(connections * handlersPerConnection(use));
  const coming = handlersAboutToFetch(use, keepConnectionMs(use), now);
  // Calls that are late with their request probably do other work, so more may start.
  // That does not hold while requests wait for a connection.
  const forLate = use.queuedRequests > 0 ? 0 : (use.aboutToFetch.size - coming) * STARTS_PER_LATE_CALL;
  return Math.max(0, served + forLate - use.openRequests - use.queuedRequests - coming);
}

/**
 * Returns the most calls that may run at once. Two calls that fan out beyond the connections would wait for
 * each other's requests, while their clients' timeouts run.
 */
export function maxCallsAtOnce({ queue, learned, isMeasured, activeAt }: ConnectionUse, now: number): number {
  if (learned.callsAlone > 0) return 1;
  if (learned.earlier !== undefined || isMeasured) return Infinity;
  // A new queue's first call runs alone, to show whether its calls fan out.
  // After 250 ms without a response, the others start anyway.
  const { size } = queue.calls;
  return size === 0 || (size === 1 && now < activeAt + TARGET_BATCH_MS) ? 1 : Infinity;
}

/** Returns how many connections the queue has or is about to use. Other queues cannot plan with those. */
export function connectionsTaken(use: ConnectionUse, now: number): number {
  if (use.makesRequests === false) return use.openRequests;
  const calls = use.openRequests + handlersAboutToFetch(use, TARGET_BATCH_MS, now) + ratedCallsClaimed(use);
  // Requests in line get one connection. If each got one, a fan-out would shut out other queues.
  if (calls === 0 && use.queuedRequests > 0) return 1;
  return Math.max(use.openRequests, Math.ceil(calls / handlersPerConnection(use)));
}

/** True if the queue would start or claim a job on a free connection. */
export function wantsConnection(use: ConnectionUse, now: number): boolean {
  const { queue } = use;
  if (use.makesRequests === false || !queue.takesJobs || queue.freeSlots === 0) return false;
  // It has claimed jobs that wait to start.
  if (queue.waiting.length > 0) return !queue.isFillingBatch(now);
  if (queue.isClaiming) return false;
  // Among several queues, it can claim a job without a connection. See `slotsToClaim`.
  if (queue.worker.queues.length > 1 && !waitsBeforeClaim(use)) return false;
  const isClaimDue = Math.min(queue.pollAt, queue.retryAt) <= now;
  return isClaimDue || (queue.holdsNoLease && queue.lastClaim !== "drained");
}

/** Returns how many calls keep one connection busy, while none waits much longer than 250 ms. */
function handlersPerConnection({ isMeasured, requestMs, msBeforeFetch = 0 }: ConnectionUse): number {
  // Plans one call per connection until it is measured: a quick first request may be followed by slow ones.
  if (!isMeasured || requestMs === undefined) return 1;
  return 1 + (LEAD_TIME_FACTOR * msBeforeFetch + TARGET_BATCH_MS) / Math.max(1, requestMs);
}

/** Returns how long a connection is kept for a call's next request. After that, the call is late. */
function keepConnectionMs({ requestsPerCall = 1, slowestMs = 0 }: ConnectionUse): number {
  // Most of these jobs make no request, so a connection that was kept longer would sit idle.
  if (Math.round(requestsPerCall) === 0) return TARGET_BATCH_MS;
  // A pause that is shorter than a request leaves no time for another job.
  return Math.max(TARGET_BATCH_MS, slowestMs);
}

/** Returns how many calls have been expected to make a request for less than this time. */
function handlersAboutToFetch({ aboutToFetch }: ConnectionUse, ms: number, now: number): number {
  let calls = 0;
  for (const since of aboutToFetch.values()) if (now < since + ms) calls += 1;
  return calls;
}
