/**
 * Learns what the jobs of one queue cost, in time and in requests, and passes that on to the next drain.
 *
 * Claims are sized by the usual job. Starts are planned with the costliest recent one, which may still be
 * running. A lone extreme one is left out (peak.ts). The first jobs to end are the cheapest, so a guess stands
 * in until enough of them have ended. For a batch handler, call_costs.ts says what each further job adds.
 *
 * Some requests are hidden from a drain, such as chains of redirects and calls of bindings. They only show
 * when the platform refuses a request although the budget has room. The drain then assumes more of them per
 * job. Each later drain assumes a little less, because the handler may have changed. A budget
 * with `requestsPerJob` declares their number instead.
 *
 * @module
 */
import type { EarlierJobStats } from "../claim_size.ts";
import type { HandlerCall } from "../held_work.ts";
import type { QueueState } from "../queue_state.ts";
import { CallCosts } from "./call_costs.ts";
import { fromMemo, type Memo, queueOrderIn, toMemo, withQueueOrder } from "./memo.ts";
import { hasOutlier, joinPeaks, NO_PEAK, type Peak } from "./peak.ts";
import type { CallCost, DrainLimits } from "./planning.ts";

/** The weight of the newest job in the average. */
const SMOOTHING = 0.3;
/** The range of hidden requests per job that is assumed, and the share of them that the next drain keeps. */
const HIDDEN_REQUESTS = { least: 0.1, most: 16, kept: 0.98 } as const;
/**
 * An unknown job is planned with these requests, or with this share of a small budget. The guess falls to
 * zero while `jobs` jobs end. Only some of them may be from earlier drains, because handlers change.
 */
const REQUEST_GUESS = { requests: 8, share: 1 / 6, jobs: 16, earlierJobs: 10 } as const;
/** The costliest call counts with at most this share of the budget. A batch can usually shrink instead. */
const MAX_PEAK_SHARE = { job: 1 / 2, batch: 1 / 5 } as const;
/** The share of an earlier drain's costliest call that is kept, so that an extreme one is forgotten. */
const PEAK_DECAY = { perJob: 0.99, leastPerDrain: 0.8 } as const;
/** A job can be told to be a lone extreme once this many have ended. */
const MIN_JOBS_FOR_OUTLIER = 4;
/** A batch shows only the average time of its jobs. The next one may have slower ones. */
const BATCH_SLOWDOWN = 1.5;

export class JobCosts {
  /** The figures of an earlier drain. */
  readonly earlier: Memo | undefined;
  hiddenPerJob: number;
  /** See {@linkcode Memo.needsWholeBudget}. */
  needsWholeBudget: boolean;
  /** See {@linkcode Memo.callsAlone}. connections/use.ts counts them. */
  callsAlone: number;
  /** The number of jobs that this drain has started, and of those that it has not cut short. */
  startedJobs = 0;
  finishedJobs = 0;
  /** True if a job could not start for lack of requests, at least for a while. */
  lackedRequests = false;
  #expectedRequests = 0;
  readonly #limits: DrainLimits;
  readonly #queueOrder: number[] | undefined;
  /** The moving average of a job's requests in this drain. Undefined before the first has ended. */
  #averageRequests: number | undefined;
  /** The costliest calls that have ended in this drain, and in earlier ones. */
  readonly #peak = { ms: NO_PEAK, requests: NO_PEAK };
  readonly #earlierPeak: { readonly ms: Peak; readonly requests: Peak };
  readonly #calls: { readonly ms: CallCosts; readonly requests: CallCosts };

  constructor(memo: string | undefined, limits: DrainLimits) {
    this.#limits = limits;
    this.earlier = fromMemo(memo);
    this.#queueOrder = queueOrderIn(memo);
    const {
      peak = { ms: 0, requests: 0 },
      second = peak,
      jobsPerCall,
      ofOneJob,
      requestsPerJob = 0,
    } = this.earlier ?? {};
    const perCall = jobsPerCall
      ? { jobs: jobsPerCall, cost: Math.round(jobsPerCall * requestsPerJob) }
      : undefined;
    this.#calls = { ms: new CallCosts(), requests: new CallCosts(perCall, ofOneJob) };
    this.#earlierPeak = { ms: [peak.ms, second.ms], requests: [peak.requests, second.requests] };
    const hidden = (this.earlier?.hiddenPerJob ?? 0) * HIDDEN_REQUESTS.kept;
    this.hiddenPerJob = limits.requestsPerJob ?? (hidden < HIDDEN_REQUESTS.least ? 0 : hidden);
    this.needsWholeBudget = this.earlier?.needsWholeBudget ?? false;
    this.callsAlone = this.earlier?.callsAlone ?? 0;
  }

  /** The requests of a usual job in this drain. */
  get usualRequests(): number | undefined {
    if (this.#averageRequests === undefined) return undefined;
    return (this.#calls.requests.perBatchedJob ?? this.#averageRequests) + this.hiddenPerJob;
  }

  /** True if a call makes about the same number of requests, whatever its size. */
  get areRequestsPerCall(): boolean {
    return this.#calls.requests.perCall !== undefined;
  }

  /** Returns the time of a usual job in this drain, in milliseconds, leaving out a lone extreme one. */
  usualMs(queue: QueueState): number | undefined {
    const { ownAverageMs } = queue.claimSize;
    const costliest = this.#costliest(queue, "ms");
    return ownAverageMs && costliest < this.#peak.ms[0] ? Math.min(ownAverageMs, costliest) : ownAverageMs;
  }

  /** Returns the cost of the costliest recent call, leaving out a lone extreme job. */
  #costliest({ options }: QueueState, unit: "ms" | "requests", running: Peak = NO_PEAK): number {
    const peak = joinPeaks(joinPeaks(this.#peak[unit], this.#earlierPeak[unit]), running);
    const canCompare = options.batchSize === 1 && this.#sampleSize >= MIN_JOBS_FOR_OUTLIER;
    const limit = unit === "ms" ? this.#limits.maxMs : this.#limits.maxRequests;
    return canCompare && hasOutlier(peak, limit) ? peak[1] : peak[0];
  }

  /**
   * Returns the time to plan for a call, in milliseconds.
   *
   * @param runningMs How long the queue's two oldest calls have been running.
   */
  plannedMs(queue: QueueState, runningMs: Peak): CallCost {
    const peak = this.#costliest(queue, "ms", runningMs);
    const ownAverageMs = this.usualMs(queue);
    const calls = this.#calls.ms;
    return {
      first: Math.max(ownAverageMs ?? 0, smallestCall(queue, calls, peak, this.#limits.maxMs)),
      further: BATCH_SLOWDOWN * (calls.perBatchedJob ?? ownAverageMs ?? this.earlier?.averageMs ?? 0),
    };
  }

  /** Returns the requests to plan for a call, without hidden ones. */
  plannedRequests(queue: QueueState, maxGuess: number = REQUEST_GUESS.requests): CallCost {
    const { maxRequests } = this.#limits;
    let peak = Math.max(this.#expectedRequests, Math.round(this.#costliest(queue, "requests")));
    for (const { requests } of queue.calls.all()) peak = Math.max(peak, requests);
    const known = this.#sampleSize;
    // A handler that has never made a request needs no guess.
    const doubt = peak === 0 && known > 0 ? 0 : 1 - known / REQUEST_GUESS.jobs;
    const guess = Math.floor(Math.min(maxGuess, maxRequests * REQUEST_GUESS.share) * doubt);
    const calls = this.#calls.requests;
    const perJob = Math.min(calls.peakPerJob, peak, maxRequests * MAX_PEAK_SHARE.job);
    const alone = Math.max(guess, perJob, this.#averageRequests ?? this.earlier?.requestsPerJob ?? 0);
    const first = Math.max(alone, smallestCall(queue, calls, peak, maxRequests));
    if (calls.perCall !== undefined) return { first, further: calls.perBatchedJob as number };
    // Otherwise a batch may hold only costly jobs, and one cheap batch does not disprove the last drain.
    return { first, further: Math.max(alone, Math.min(maxGuess, this.earlier?.requestsPerJob ?? 0)) };
  }

  /** Returns how many more requests the queue's running calls may make. */
  outstandingRequests(queue: QueueState, maxGuess?: number): number {
    if (queue.calls.size === 0) return 0;
    const cost = this.plannedRequests(queue, maxGuess);
    let sum = 0;
    for (const call of queue.calls.all())
      sum += Math.max(requestsLeft(call, cost), call.requestsLeftInStep ?? 0);
    return sum;
  }

  /** Returns the same, if calls with steps stop after their current one, and take `perSave` to save it. */
  requestsToStop(queue: QueueState, perSave: number): number {
    const cost = this.plannedRequests(queue);
    let sum = 0;
    for (const call of queue.calls.all())
      sum +=
        call.requestsLeftInStep === undefined ? requestsLeft(call, cost) : call.requestsLeftInStep + perSave;
    return sum;
  }

  get #sampleSize(): number {
    return this.finishedJobs + (this.earlier?.peak?.jobs ?? 0);
  }

  noteCallCost({ held, requests }: HandlerCall, ms: number, wasCutShort: boolean): void {
    if (held.some(({ traits }) => traits.overrun)) this.#expectedRequests = 0;
    const each = requests / held.length;
    const known = this.#averageRequests ?? each;
    // If a job needs more requests than those before it, plan with its full number.
    this.#averageRequests = Math.max(each, known + SMOOTHING * (each - known));
    this.#peak.ms = joinPeaks(this.#peak.ms, [ms, 0]);
    this.#peak.requests = joinPeaks(this.#peak.requests, [requests, 0]);
    this.#calls.ms.note(held.length, ms, wasCutShort);
    this.#calls.requests.note(held.length, requests, wasCutShort);
    if (!wasCutShort) this.finishedJobs += held.length;
  }

  /** Plans with at least this many requests, until a job that an earlier drain cut short has shown its cost. */
  expectRequests(requests: number): void {
    this.#expectedRequests = Math.max(this.#expectedRequests, requests);
  }

  /** Assumes at least this many hidden requests per job, unless their number is declared. */
  assumeHidden(perJob: number): void {
    if (this.#limits.requestsPerJob !== undefined) return;
    this.hiddenPerJob = Math.min(HIDDEN_REQUESTS.most, Math.max(this.hiddenPerJob, perJob));
  }

  /** Returns the queue's next memo, or undefined if nothing is known. */
  memo({ options }: Pick<QueueState, "options">, measured: EarlierJobStats): string | undefined {
    const { earlier, needsWholeBudget, callsAlone } = this;
    const { perBatchedJob, perCall, ofOneJob } = this.#calls.requests;
    const requestsPerJob =
      perBatchedJob ?? this.#averageRequests ?? earlier?.requestsPerJob ?? (needsWholeBudget ? 0 : undefined);
    if (requestsPerJob === undefined) return undefined;
    const { maxMs, maxRequests, requestsPerJob: declared } = this.#limits;
    const share = Math.max(PEAK_DECAY.leastPerDrain, PEAK_DECAY.perJob ** this.finishedJobs);
    const kept = (cost: number, limit: number): number => Math.min(cost, limit * MAX_PEAK_SHARE.job) * share;
    const next = (unit: "ms" | "requests", limit: number): Peak => {
      const [most, second] = this.#earlierPeak[unit];
      return joinPeaks(this.#peak[unit], [kept(most, limit), kept(second, limit)]);
    };
    const [ms, requests] = [next("ms", maxMs), next("requests", maxRequests)];
    const jobs = Math.min(REQUEST_GUESS.earlierJobs, this.#sampleSize);
    const peak = { ms: ms[0], requests: requests[0], jobs };
    const hasLone = hasOutlier(ms, maxMs) || hasOutlier(requests, maxRequests);
    const second = hasLone ? { ms: ms[1], requests: requests[1] } : undefined;
    const hiddenPerJob = declared === undefined ? this.hiddenPerJob : 0;
    const averageMs = this.#calls.ms.perBatchedJob ?? measured.averageMs;
    const perJob = { averageMs, requestsPerJob, hiddenPerJob };
    // Every plan allows for a cheaper call anyway.
    const isCostly = options.batchSize > 1 && ofOneJob > maxRequests * MAX_PEAK_SHARE.batch;
    const ofCalls = { jobsPerCall: perCall?.jobs, ofOneJob: isCostly ? Math.ceil(ofOneJob) : undefined };
    return withQueueOrder(
      toMemo({ ...measured, ...perJob, ...ofCalls, needsWholeBudget, callsAlone, peak, second }),
      this.#queueOrder,
    );
  }
}

function requestsLeft({ held, requests }: HandlerCall, { first, further }: CallCost): number {
  return Math.max(0, first + further * (held.length - 1) - requests);
}

/** Returns the time or the requests to plan for a call with one job, given those of the costliest call. */
function smallestCall({ options }: QueueState, calls: CallCosts, peak: number, limit: number): number {
  const most = Math.min(peak, limit * MAX_PEAK_SHARE.job);
  if (options.batchSize === 1 || calls.perCall !== undefined) return most;
  // No batch can shrink below one job.
  return Math.min(most, Math.max(calls.ofOneJob, limit * MAX_PEAK_SHARE.batch));
}
