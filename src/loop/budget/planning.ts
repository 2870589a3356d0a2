/**
 * The arithmetic of a drain's budget: what to keep back, and how many jobs fit into the rest. Pure.
 *
 * @module
 */
import { LATE_RENEWAL_SHARE } from "../lease_times.ts";

/**
 * - `bounded`: a cron's drain. It ends with its budget, and may leave work to the next one.
 * - `lasting`: an object's drain. Its host renews its limits (renewed_limits.ts), so it goes on while any queue
 *   has work. No other drain starts meanwhile, so it must leave nothing to a next one.
 */
export type DrainKind = "bounded" | "lasting";

/** A part of the budget that can run out while a job runs. */
export type Resource = "time" | "requests";

/** The part of a drain's budget that is used up. */
export type BudgetEnd = Resource | "jobs";

/** The limits of a drain. `Infinity` for no limit. */
export interface BudgetLimits {
  /** Wall time, in milliseconds. */
  readonly maxMs: number;
  /** Requests of the broker and of handlers together. */
  readonly maxRequests: number;
  readonly maxJobs: number;
}

export interface DrainLimits extends BudgetLimits {
  /** The drain waits only for jobs that are due within this time of its start, in milliseconds. */
  readonly maxWaitMs: number;
  /** True if it waits for retries and delayed jobs, and not only for rate limits. */
  readonly waitsForDelayed: boolean;
  /** The processor time for jobs and their steps together, and that of one job, in milliseconds. */
  readonly maxCpuMs: number;
  readonly cpuMsPerJob: number;
  /** The hidden requests of one job, if they are declared. See job_costs.ts. */
  readonly requestsPerJob?: number | undefined;
  /** The requests that the invocation needs after the drain. */
  readonly requestsAfter?: number;
  /** True after a response, where other drains may have a larger budget. */
  readonly isBackground?: boolean;
}

/** The part of a budget that the drains of other partitions have used. */
export interface Spent {
  readonly ms: number;
  readonly requests: number;
  readonly jobs: number;
}

export const NOTHING_SPENT: Spent = { ms: 0, requests: 0, jobs: 0 };

/** The time or the requests to plan for a handler call: for its first job, and for each further one. */
export interface CallCost {
  readonly first: number;
  readonly further: number;
}

/** The reserve that is needed to settle or release everything that was claimed. */
export interface BudgetReserve {
  readonly ms: number;
  readonly requests: number;
}

/** The budget that was spent so far, as one queue sees it. */
export interface Spending {
  /** Time since the drain began, in milliseconds. */
  readonly elapsedMs: number;
  readonly requests: number;
  /** Jobs claimed or asked for. */
  readonly jobs: number;
  /** Of these, the jobs whose handlers have not ended. */
  readonly heldJobs: number;
  /** Of these, the queue's own. */
  readonly heldOfQueue: number;
  /** How many handlers of the queue run at a time. */
  readonly slots: number;
  /**
   * The time of one of the queue's jobs in this drain, in milliseconds. Undefined before the first has ended.
   */
  readonly averageMs: number | undefined;
  /** How many requests its handler made. Undefined before the first has ended. */
  readonly requestsPerJob: number | undefined;
  /** The same two from an earlier drain. */
  readonly earlier: { readonly averageMs: number; readonly requestsPerJob: number } | undefined;
  /** How long a claim is expected to take, in milliseconds. */
  readonly roundTripMs: number;
  /** How many requests a claim costs. */
  readonly claimCosts: number;
}

/**
 * The share of a drain's time that is usually kept back, and the most that this comes to, in milliseconds.
 */
const TIME_RESERVE_SHARE = 0.1;
const MAX_RESERVE_MS = 2_000;
/**
 * On a slow link, this keeps back the time of two requests, because one may be in flight at the end. Each is
 * planned with 1.5 times the slowest so far. Together they get at most half of the drain.
 */
const RESERVED_TRIPS = 2 * 1.5;
const MAX_RESERVE_SHARE = 0.5;

/**
 * The least time that a request is planned with, in milliseconds. Timers are late, and the first calls are
 * slow.
 */
const MIN_REQUEST_MS = 5;

/** Opening a queue inside this process takes at least four times as long as a request. */
const OPENING_SHARE = 1 / 4;

/**
 * Returns how long to expect a request to take, in milliseconds.
 *
 * @param slowestMs The slowest recent request. Undefined before the first.
 * @param openedInMs How long it took to open the queues. The estimate until there is a better one.
 * @param isRemote True if the broker is reached by requests. Then a first claim can take as long as opening
 * did.
 */
export function requestTimeMs(slowestMs: number | undefined, openedInMs: number, isRemote: boolean): number {
  return Math.max(MIN_REQUEST_MS, slowestMs ?? (isRemote ? openedInMs : openedInMs * OPENING_SHARE));
}

/** Returns the time to keep back for the last verdicts, in milliseconds. */
export function reservedMs(maxMs: number, requestMs: number): number {
  const usualMs = Math.min(MAX_RESERVE_MS, maxMs * TIME_RESERVE_SHARE);
  const slowMs = Math.min(RESERVED_TRIPS * requestMs, maxMs * MAX_RESERVE_SHARE);
  return maxMs === Number.POSITIVE_INFINITY ? 0 : Math.max(usualMs, slowMs);
}

/**
 * The requests to keep back for each queue with jobs in hand. The broker may fail, or have forgotten its
 * script. A renewal may take the second of these.
 */
export const REQUESTS_FOR_VERDICTS = 2;

/**
 * Returns how many late renewals to plan for a lease: enough for one more lease, and twice the time of a job.
 *
 * @param ageMs The time since it was claimed or renewed.
 * @param jobMs How long its jobs usually take, or have already taken.
 * @param leftMs The time that the drain has left.
 */
export function renewalsToPlan(leaseMs: number, ageMs: number, jobMs: number, leftMs: number): number {
  return Math.floor((ageMs + Math.min(leaseMs + 2 * jobMs, leftMs)) / (leaseMs * LATE_RENEWAL_SHARE));
}

/** Returns the requests for one job: two for a first claim, one of its own, and two for its verdict. */
export function minRequestsForJob(isRemote: boolean): number {
  return isRemote ? 5 : 1;
}

/** Returns how many of the `wanted` jobs a claim may ask for, or what is used up if it is none. */
export function jobsThatFit(
  wanted: number,
  limits: BudgetLimits,
  reserve: BudgetReserve,
  spent: Spending,
): number | BudgetEnd {
  const byJobs = limits.maxJobs - spent.jobs;
  if (byJobs < 1) return "jobs";
  const byTime = jobsByTime(limits, reserve, spent);
  if (byTime < 1) return "time";
  const byRequests = jobsByRequests(limits, reserve, spent);
  if (byRequests < 1) return "requests";
  return Math.min(wanted, byJobs, byTime, byRequests);
}

/** Returns how many jobs of one call this much time, or this many requests, would cover. */
export function jobsCovered(left: number, { first, further }: CallCost): number {
  if (left < first) return 0;
  return further === 0 ? Number.POSITIVE_INFINITY : 1 + Math.floor((left - first) / further);
}

function jobsByTime({ maxMs }: BudgetLimits, reserve: BudgetReserve, spent: Spending): number {
  const { slots, averageMs, earlier, heldOfQueue } = spent;
  const leftMs = maxMs - reserve.ms - spent.elapsedMs - spent.roundTripMs;
  if (leftMs <= 0) return 0;
  if (leftMs === Number.POSITIVE_INFINITY) return leftMs;
  const expectedMs = averageMs ?? earlier?.averageMs;
  // Nothing is known of the queue. Take one job for each slot, whatever other queues hold, to measure it.
  if (expectedMs === undefined) return slots - heldOfQueue;
  return Math.max(
    roomForFirstJob(averageMs, heldOfQueue),
    Math.floor((leftMs / Math.max(expectedMs, 0.01)) * slots) - heldOfQueue,
  );
}

function jobsByRequests({ maxRequests }: BudgetLimits, reserve: BudgetReserve, spent: Spending): number {
  const { slots, requestsPerJob, earlier, heldJobs, heldOfQueue } = spent;
  const left = maxRequests - reserve.requests - spent.requests - spent.claimCosts;
  if (left < 0) return 0;
  const expected = requestsPerJob ?? earlier?.requestsPerJob;
  if (expected === 0 || left === Number.POSITIVE_INFINITY) return Number.POSITIVE_INFINITY;
  if (expected === undefined) return Math.min(Math.floor(left) - heldJobs, slots - heldOfQueue);
  const atLeast = left >= 1 ? roomForFirstJob(requestsPerJob, heldOfQueue) : 0;
  return Math.max(atLeast, Math.floor(left / expected) - heldJobs);
}

/** Returns 1 for a queue that has not been measured in this drain and has no job in hand. */
function roomForFirstJob(measured: number | undefined, heldOfQueue: number): number {
  return measured === undefined && heldOfQueue === 0 ? 1 : 0;
}
