/**
 * Decides what a drain can still afford.
 *
 * A drain plans with the times of its own jobs. Before a queue's first job has ended, it plans with the
 * figures of an earlier drain. They may be out of date, so a queue may always try its first job, as long as
 * time and requests are left for it.
 *
 * It keeps back time and requests for its last verdicts, and requests to renew the leases of its jobs.
 *
 * @module
 */

import { type Broker, type BrokerQueue, type Delivery, supports } from "../../broker.ts";
import { Semaphore } from "../../util/async.ts";
import type { Measured } from "../claim_size.ts";
import { FIRST_RENEWAL_SHARE } from "../lease_times.ts";
import { awaitedAt, freePollAt, isNear, pollGapMs } from "../polling.ts";
import type { HandlerCall, HeldJob } from "../records.ts";
import { type Budget, type CutShort, NEVER, type QueueState, type RequestKind } from "../state.ts";
import {
  type BudgetEnd,
  type BudgetLimits,
  type BudgetReserve,
  jobsThatFit,
  leastRequests,
  type Resource,
  renewalsFor,
  requestTime,
  reserveFor,
  type Spending,
  startRefused,
} from "./planning.ts";
import { RenewedLimits, type RenewingPlatform } from "./renewed_limits.ts";
import { RequestCosts } from "./request_costs.ts";
import { WholeBudget } from "./whole_budget.ts";

export interface DrainLimits extends BudgetLimits {
  /** The drain waits only for jobs that are due within this time of its start, in milliseconds. */
  readonly maxWaitMs: number;
  /** True if it waits for retries and delayed jobs, and not only for rate limits. */
  readonly waitsForDelayed: boolean;
  /** The processor time for jobs and their steps together, and that of one job, in milliseconds. */
  readonly maxCpuMs: number;
  readonly cpuMsPerJob: number;
  /** The hidden requests of one job, if they are declared. See request_costs.ts. */
  readonly requestsPerJob?: number | undefined;
}

/** The part of a budget that the drains of other partitions have used. */
export interface Spent {
  readonly ms: number;
  readonly requests: number;
  readonly jobs: number;
}

export const NOTHING_SPENT: Spent = { ms: 0, requests: 0, jobs: 0 };

/** A job that starts within this share of the drain's time has the whole time. */
const EARLY_SHARE = 0.05;
/** The share of the remaining time that batches leave unplanned. */
const BATCH_MARGIN = 0.2;
/** The requests to expect of a job of which little is known. */
const UNKNOWN_REQUESTS = 3;
/** The share of the requests that upkeep may use, so that jobs get to run. */
const UPKEEP_SHARE = 0.5;
/** The share of the requests that polls of empty queues may use. */
const POLLING_SHARE = 0.1;
/**
 * A job that only a person can help is put off this long, in milliseconds. A later drain cannot tell it from
 * other delayed jobs, and waits if it is due soon. After a minute, it is due just as the next cron starts.
 */
const PUT_OFF_MS = 60_000;
/** The processor time that is planned for one step or wait, in milliseconds. */
const CPU_MS_PER_STEP = 3;

/** The budget of one running drain. `decide` asks it before each claim, start and request. */
export class DrainBudget implements Budget {
  readonly #platform: RenewingPlatform;
  readonly #broker: Broker;
  #limits: DrainLimits;
  #extendedMs = 0;
  readonly #startedAt: number;
  readonly #startedAtWall: number;
  readonly #requestsBefore: number;
  /** False if another drain has used a part of the budget. */
  readonly #isFirst: boolean;
  readonly #costs = new Map<string, RequestCosts>();
  #queues: readonly QueueState[] = [];
  #beganOpeningInMs = 0;
  #openedInMs = 0;
  #requestsToOpen = 0;
  /** True if calls of the broker count as requests, as over HTTP. Calls over a socket are free. */
  isRemote = true;
  /** Requests of handlers, without those to the broker. */
  #fetches = 0;
  /** The hidden requests that the started jobs are assumed to make. See request_costs.ts. */
  #hidden = 0;
  /** Requests that the drain needs besides those of the loop. */
  setAside = 0;
  /** The number of jobs that have started, and of claims that have returned. */
  #started = 0;
  #claims = 0;
  #steps = 0;
  #upkeepRequests = 0;
  /** Claims that brought no job, and polls of queues that are not open. */
  #polls = 0;
  /** The number of handler calls that have ended. */
  ended = 0;
  #firstReplyMs = 0;
  readonly whole: WholeBudget;
  /** True once the platform has refused a request. */
  #isAtLimit = false;
  #isBrokerCutOff = false;
  #wasRedirected = false;
  /** True once the last verdicts are sent. Their reserve is free then. */
  isSettled = false;
  #isClosed = false;
  /** Set while the host keeps the drain going by renewing its limits. That is no renewal of a lease. */
  #renewed: RenewedLimits | undefined;
  /** The number of jobs that had started, and of requests, at the last renewal. */
  #atRenewal = { started: 0, requests: 0 };
  /**
   * Queues take turns with their upkeep. Side by side, each could use up its share before it achieves
   * anything.
   */
  readonly upkeepTurns = new Semaphore(1);
  /** The connections that handlers may use at a time. */
  readonly connections: Semaphore;

  constructor(platform: RenewingPlatform, broker: Broker, limits: DrainLimits, spent: Spent = NOTHING_SPENT) {
    // One connection stays free, so that leases can be renewed.
    this.connections = new Semaphore(Math.max(1, platform.limits.connections - 1));
    this.#platform = platform;
    this.#broker = broker;
    this.#limits = limits;
    this.whole = new WholeBudget(this, limits);
    this.#startedAt = platform.now() - spent.ms;
    this.#startedAtWall = platform.wallNow() - spent.ms;
    this.#requestsBefore = broker.requests - spent.requests;
    this.#isFirst = spent.ms + spent.requests === 0;
    const { renewal } = platform;
    if (renewal === undefined) return;
    this.#renewed = new RenewedLimits(renewal, limits.maxRequests);
    renewal.onRenewed = () => {
      this.#renewed?.renewed(this.#queues, (queue) => this.costsOf(queue));
      this.#atRenewal = { started: this.#started, requests: this.requests };
    };
  }

  /** Call right before queues are opened, so that earlier work is not taken for the time of opening. */
  beginOpening(): void {
    this.#beganOpeningInMs = this.elapsedMs;
  }

  /**
   * Call when the first queues are open. The list grows with later ones.
   *
   * @param moreRequests How many more requests opening can take in other drains.
   * @throws {RangeError} if the budget has no room for a single job.
   */
  opened(queues: readonly QueueState[], moreRequests: number): void {
    this.#queues = queues;
    this.#openedInMs = this.elapsedMs - this.#beganOpeningInMs;
    this.#requestsToOpen = this.#broker.requests;
    this.isRemote = this.#broker.requests > 0;
    const forJob = leastRequests(this.isRemote) + this.#declared;
    const least = this.requests + moreRequests + this.setAside + forJob;
    if (this.#limits.maxRequests >= least) return;
    const what = queues.length === 1 ? "a queue" : `${queues.length} queues`;
    const cure = this.#declared > 0 ? `. Or lower requestsPerJob, which is ${this.#declared}` : "";
    throw new RangeError(
      `Cannot drain: maxRequests is ${this.#limits.maxRequests}; give ${least} or more, to open ${what} and to claim, run and settle a job${cure}`,
    );
  }

  /** Call when the drain is over. Code that a handler left running is no longer limited. */
  close(): void {
    this.#isClosed = true;
    this.#renewed = undefined;
  }

  costsOf({ name }: QueueState): RequestCosts {
    return this.#costs.get(name) as RequestCosts;
  }

  /** True if the drain can leave notes for the next one. They travel with `exchange`. */
  get hasMemo(): boolean {
    return supports(this.#broker, "memo") && supports(this.#broker, "exchange");
  }

  get openWithinMs(): number {
    return this.#limits.maxMs - this.elapsedMs;
  }

  /** Requests made so far, by the broker and by handlers. */
  get requests(): number {
    return this.#broker.requests - this.#requestsBefore + this.#fetches;
  }

  get elapsedMs(): number {
    return this.#platform.now() - this.#startedAt;
  }

  /** The reserve for the last verdicts. It depends on how long requests take. */
  get reserve(): BudgetReserve {
    return this.#reserveWith(undefined);
  }

  #reserveWith(claiming: QueueState | undefined): BudgetReserve {
    let holding = 0;
    for (const queue of this.#queues) if (queue === claiming || !queue.holdsNoLease) holding += 1;
    const { ms, requests } = reserveFor(this.#limits, holding, this.isRemote, this.#requestMs);
    return { ms, requests: requests + this.#redirectMargin };
  }

  /** True if each call of the broker uses a limited request. Over a WebSocket, only the connection does. */
  get #paysForCalls(): boolean {
    return (
      this.#broker.requests > this.#requestsToOpen && !this.#renewed && this.#limits.maxRequests !== NEVER
    );
  }

  /**
   * True if other users of the broker have taken the count beyond the budget, on a host that does not enforce
   * it. Giving up the running jobs would then save nothing.
   */
  get #isOverrun(): boolean {
    return this.requests > this.#limits.maxRequests && this.#platform.limits.requests === NEVER;
  }

  /** Returns the requests that a request of this kind has to leave. */
  #keptFrom(kind: RequestKind, claiming?: QueueState): number {
    if (kind === "verdicts") return 0;
    if (kind === "renewal") return this.#queues.filter(({ holdsNoLease }) => !holdsNoLease).length;
    const { requests } = this.#reserveWith(claiming);
    // The first job always starts, or a small budget could never run one.
    if (kind === "work" || this.#started === 0 || !this.#paysForCalls) return requests;
    const now = this.#platform.now();
    const leftMs = this.workEndsAt - now;
    let renewals = 0;
    for (const queue of this.#queues) {
      const { options, limits, leases, claimSize, heldCount, isClaiming } = queue;
      if (!options.renew || (heldCount === 0 && !isClaiming && queue !== claiming)) continue;
      const ageMs = now - leases.reduce((first, { sentAt }) => Math.min(first, sentAt), now);
      const jobMs = Math.max(claimSize.averageMs ?? 0, queue.longestCallMs(now));
      // The reserve has room for the first, so quick jobs get all other requests.
      renewals += Math.max(0, renewalsFor(limits.leaseMs, ageMs, jobMs, leftMs) - 1);
    }
    return requests + renewals;
  }

  /**
   * The requests to keep back for redirects, which only show in the response. Without them, the platform
   * could refuse the last verdicts. The usual reserve covers one.
   */
  get #redirectMargin(): number {
    const { requestMeter, limits } = this.#platform;
    if (requestMeter === undefined || !this.isRemote) return 0;
    const slots = this.#queues.reduce((most, { options }) => Math.max(most, options.concurrency), 1);
    const inFlight = Math.min(this.#wasRedirected ? NEVER : slots, limits.connections - 1);
    return Math.min(Math.max(0, inFlight - 1), Math.floor(this.#limits.maxRequests / 10));
  }

  get #requestMs(): number {
    let slowestMs: number | undefined;
    for (const { claimSize } of this.#queues) {
      const { slowestTripMs } = claimSize;
      if (slowestTripMs !== undefined) slowestMs = Math.max(slowestMs ?? 0, slowestTripMs);
    }
    return requestTime(slowestMs, this.#openedInMs, this.isRemote);
  }

  /** When handlers have to be done, on the platform's clock. */
  get workEndsAt(): number {
    return this.#startedAt + this.#limits.maxMs - this.reserve.ms;
  }

  /** The same in Unix milliseconds. */
  workEndsAtWall(): number {
    return this.#startedAtWall + this.#limits.maxMs - this.reserve.ms;
  }

  /** When the drain has to be over, on the platform's clock. */
  get overAt(): number {
    return this.#startedAt + this.#limits.maxMs;
  }

  /** Moves the end to this time, if that is later. A job that starts now has a whole drain's time. */
  extendTo(at: number): void {
    const ms = Math.max(0, at - this.overAt);
    const { maxMs, maxWaitMs } = this.#limits;
    this.#extendedMs += ms;
    this.#limits = { ...this.#limits, maxMs: maxMs + ms, maxWaitMs: maxWaitMs && maxWaitMs + ms };
  }

  // --- questions of `decide` ---

  roomFor(queue: QueueState, wanted: number, now: number): number | BudgetEnd {
    if (this.#isAtLimit) return "requests";
    if (this.#isOutOfCpu) return "jobs";
    const alone = this.whole.holder;
    if (alone !== undefined && (alone !== queue || queue.unfinished > 0)) return 0;
    const spent = this.#spending(queue, now);
    // A job that ran out of requests before would do so again. It waits for a drain of its own.
    const isLarge = alone === undefined && this.costsOf(queue).needsWholeBudget;
    if (isLarge && this.#spareRequests < 2 * (spent.earlier?.requestsPerJob ?? 0)) return "requests";
    const fair = alone === undefined ? Math.min(wanted, this.#fairShare(queue, spent)) : 1;
    const { ms } = this.reserve;
    const requests = this.#keptFrom("claim", queue);
    // A batch that is cut short is repeated as a whole, so it must not be planned up to the last moment.
    const hasMargin = queue.options.batchSize > 1 && this.#limits.maxMs !== NEVER;
    const marginMs = hasMargin ? Math.max(0, this.workEndsAt - now) * BATCH_MARGIN : 0;
    const room = jobsThatFit(fair, this.#planned, { ms: ms + marginMs, requests }, spent);
    if (room === "jobs") void this.#renewed?.ask();
    return room;
  }

  /** Returns how many jobs a queue may claim, so that some budget is left for those that have not claimed. */
  #fairShare(queue: QueueState, { jobs, requests, requestsPerJob, earlier }: Spending): number {
    const isNew = (other: QueueState) =>
      other.takesJobs && other.claimSize.roundTripMs === undefined && other.unansweredClaim === undefined;
    const sharers = this.#queues.filter((other) => other === queue || isNew(other)).length;
    if (sharers === 1) return NEVER;
    const { maxJobs, maxRequests } = this.#planned;
    const spare = maxRequests - requests - sharers * (leastRequests(this.isRemote) - 1);
    const byRequests = spare / Math.max(1, requestsPerJob ?? earlier?.requestsPerJob ?? 1);
    return Math.max(1, Math.floor(Math.min(maxJobs - jobs, byRequests) / sharers));
  }

  refusesStart(queue: QueueState, { traits }: HeldJob, now: number): BudgetEnd | "later" | undefined {
    if (this.#isAtLimit) return "requests";
    if (this.#isOutOfCpu) return "jobs";
    // This job was too long for the rest of an earlier drain. Released, it is the first of the next one.
    const overranAfterMs = traits.overrun?.afterMs ?? 0;
    if (overranAfterMs > 0 && this.workEndsAt - now < 2 * overranAfterMs && !this.#isEarly(now))
      return "time";
    const costs = this.costsOf(queue);
    // The same for a job that needs many renewals. The next drain runs it alone.
    if (overranAfterMs > queue.limits.leaseMs && this.#paysForCalls && this.whole.holder !== queue) {
      costs.needsWholeBudget = true;
      return "requests";
    }
    const renewed = this.#renewed;
    const hidden = costs.hiddenPerJob * Math.min(queue.options.batchSize, queue.waiting.length);
    if (renewed?.lacks(hidden) && (renewed.ask() !== undefined || queue.worker.running > 0)) return "later";
    if (this.#declared > 0 && this.#started > 0 && this.#spareRequests < this.#declared) return "requests";
    const { earlier } = costs;
    const peak = costs.peak && Math.max(costs.peak, this.#leastPeak);
    const reserve = { ms: this.reserve.ms, requests: this.#keptFrom("optional") };
    const end = startRefused(this.#planned, reserve, {
      elapsedMs: now - this.#startedAt,
      averageMs: queue.claimSize.ownAverageMs,
      requests: this.#assumedRequests,
      requestsPerJob: peak,
      earlier,
    });
    if (end !== undefined || this.#limits.maxRequests === NEVER) return end;
    // Running jobs get their requests first.
    const outstanding = this.#outstanding;
    const needed = peak ?? earlier?.requestsPerJob ?? 0;
    return needed > 0 && outstanding > 0 && this.#spareRequests - outstanding < needed ? "later" : undefined;
  }

  affords(request: RequestKind, queue: QueueState): boolean {
    if (request === "renewal" && !this.#paysForCalls) return !this.#isBrokerCutOff;
    if (this.#isOverrun && request !== "claim" && request !== "optional") return true;
    const costs = request === "claim" ? this.#claimCosts(queue) : this.isRemote ? 1 : 0;
    return this.hasRequests(costs + this.#keptFrom(request));
  }

  renewsLate(queue: QueueState, now: number): boolean {
    if (!this.#paysForCalls) return false;
    const { leaseMs } = queue.limits;
    // A job that has outlasted a lease may last as long as the drain.
    const forMs = queue.longestCallMs(now) >= leaseMs ? this.workEndsAt - now : 0;
    return this.#spareRequests < 1 + forMs / (leaseMs * FIRST_RENEWAL_SHARE);
  }

  hasRequests(count: number): boolean {
    if (count === 0) return true;
    // Declared requests are certain. Learned ones are a guess, which only decides what starts.
    const used = this.requests + this.#declared * this.#started;
    return !this.#isBrokerCutOff && used + this.setAside + count <= this.#planned.maxRequests;
  }

  /** Keeps this many requests from the loop until `work` has ended. */
  async withSetAside<T>(requests: number, work: () => Promise<T>): Promise<T> {
    this.setAside += requests;
    try {
      return await work();
    } finally {
      this.setAside -= requests;
    }
  }

  /**
   * Keeps requests back during one call of upkeep. Returns a function that ends this, or undefined if none
   * are left.
   *
   * @param canWait True to refuse the call also if upkeep has used its share of the budget.
   */
  reserveForUpkeep(requests: number, canWait: boolean): (() => void) | undefined {
    if (!this.isRemote) return () => {};
    if (canWait && this.#upkeepRequests >= this.#limits.maxRequests * UPKEEP_SHARE) return undefined;
    if (this.#isAtLimit || !this.hasRequests(requests + this.#keptFrom("optional"))) return undefined;
    const before = this.#broker.requests;
    this.setAside += requests;
    return () => {
      // A call over an open socket is no request, and several calls may share one.
      this.#upkeepRequests += Math.min(requests, this.#broker.requests - before);
      this.setAside = Math.max(0, this.setAside - requests);
    };
  }

  /** The requests that neither the jobs in hand nor the reserves need. */
  get unplannedRequests(): number {
    return this.#spareRequests - this.#neededByJobs;
  }

  /** The requests to expect of the jobs in hand, and of those that claims in flight may bring. */
  get #neededByJobs(): number {
    let needed = 0;
    for (const queue of this.#queues) {
      const { peak, earlier } = this.costsOf(queue);
      const jobs = queue.unfinished + (queue.unansweredClaim?.max ?? 0);
      needed += jobs * (peak ?? earlier?.requestsPerJob ?? UNKNOWN_REQUESTS);
    }
    return needed;
  }

  /** True if there is room to open another queue with this many requests, and to run one of its jobs. */
  hasRoomForQueue(openRequests: number): boolean {
    if (this.#isAtLimit || this.whole.holder !== undefined) return false;
    let jobs = 0;
    for (const queue of this.#queues) jobs += queue.taken + (queue.unansweredClaim?.max ?? 0);
    const needed = openRequests + leastRequests(this.isRemote) + (this.#fetches > 0 ? UNKNOWN_REQUESTS : 0);
    return jobs < this.#limits.maxJobs && this.unplannedRequests >= needed;
  }

  nextPollAt(queue: QueueState, emptyPolls: number, now: number): number {
    if (!this.isRemote) return now + pollGapMs(queue, emptyPolls, false);
    const mayPay = queue.dueInMs === 0 || this.mayPoll;
    return Math.min(freePollAt(queue, now), mayPay ? now + pollGapMs(queue, emptyPolls, true) : NEVER);
  }

  /** True until polls of empty queues have used their share of the requests. */
  get mayPoll(): boolean {
    return this.#polls - this.#queues.length < this.#limits.maxRequests * POLLING_SHARE;
  }

  countPoll(): void {
    this.#polls += 1;
  }

  /** True if the drain would wait for a delayed job of a queue that is not open. */
  waitsForDelay(leaseMs: number, dueInMs: number): boolean {
    const { maxWaitMs, waitsForDelayed } = this.#limits;
    return waitsForDelayed && isNear(dueInMs, leaseMs) && this.elapsedMs + dueInMs < maxWaitMs;
  }

  get unawaitedDelayMs(): number {
    const { maxWaitMs, waitsForDelayed } = this.#limits;
    return waitsForDelayed && this.elapsedMs < maxWaitMs ? PUT_OFF_MS : 0;
  }

  waitsFor(queue: QueueState): boolean {
    const { maxWaitMs, waitsForDelayed } = this.#limits;
    const at = awaitedAt(queue, waitsForDelayed);
    if (at >= this.#startedAt + maxWaitMs) return false;
    // Claims in flight take up room until their replies come.
    return (
      this.#queues.some(({ isClaiming }) => isClaiming) || typeof this.roomFor(queue, 1, at) === "number"
    );
  }

  #spending(queue: QueueState, now: number): Spending {
    let jobs = -(this.#renewed?.earlierJobs ?? 0);
    let held = 0;
    // Jobs of claims in flight count too, so that two queues do not spend the same budget.
    for (const { taken, unfinished, unansweredClaim } of this.#queues) {
      jobs += taken + (unansweredClaim?.max ?? 0);
      held += unfinished + (unansweredClaim?.max ?? 0);
    }
    const { usual, earlier, hiddenPerJob } = this.costsOf(queue);
    return {
      elapsedMs: now - this.#startedAt,
      requests: this.#assumedRequests,
      jobs,
      held,
      heldOfQueue: queue.unfinished + (queue.unansweredClaim?.max ?? 0),
      slots: queue.options.concurrency,
      averageMs: queue.claimSize.ownAverageMs,
      requestsPerJob: usual,
      earlier: earlier && { ...earlier, requestsPerJob: earlier.requestsPerJob + hiddenPerJob },
      roundTripMs: queue.claimSize.roundTripMs ?? this.#requestMs,
      claimCosts: this.#claimCosts(queue),
    };
  }

  /** A first claim may cost two requests: the broker may not know its script yet. */
  #claimCosts(queue: QueueState): number {
    return !this.isRemote ? 0 : queue.claimSize.roundTripMs === undefined ? 2 : 1;
  }

  /** The limits to plan with. With renewals, jobs and requests wait instead. */
  get #planned(): BudgetLimits {
    return this.#renewed ? { ...this.#limits, maxRequests: NEVER } : this.#limits;
  }

  get #declared(): number {
    return this.#limits.requestsPerJob ?? 0;
  }

  /** The requests that plans treat as spent. */
  get #assumedRequests(): number {
    return this.requests + this.#hidden + this.setAside;
  }

  get #spareRequests(): number {
    return this.#planned.maxRequests - this.#keptFrom("optional") - this.#assumedRequests;
  }

  /** With several queues, each runs too few jobs to show how large the next one may be. */
  get #leastPeak(): number {
    return this.#queues.length > 1 ? UNKNOWN_REQUESTS : 0;
  }

  /** The requests that running handlers are still expected to make. */
  get #outstanding(): number {
    let sum = 0;
    for (const queue of this.#queues)
      for (const call of queue.calls.all()) sum += this.costsOf(queue).outstanding(call, this.#leastPeak);
    return sum;
  }

  /** True if another step would not fit into the processor time. Without steps, `maxJobs` keeps to that. */
  get #isOutOfCpu(): boolean {
    const { maxCpuMs, cpuMsPerJob } = this.#limits;
    return this.#steps > 0 && (this.#steps + 1) * CPU_MS_PER_STEP + this.#started * cpuMsPerJob > maxCpuMs;
  }

  #isEarly(at: number): boolean {
    const earlyMs = this.#extendedMs + (this.#limits.maxMs - this.#extendedMs) * EARLY_SHARE;
    return at - this.#startedAt <= this.#firstReplyMs + this.#requestMs + earlyMs;
  }

  // --- questions of running jobs ---

  get usedShare(): number {
    return this.isRemote ? this.#assumedRequests / this.#limits.maxRequests : 0;
  }

  untilFetchFits(): Promise<void> | undefined {
    // Each request in flight may still be redirected.
    const margin = this.#wasRedirected ? this.#platform.limits.connections - 1 : 0;
    return this.#renewed?.lacks(1 + margin) ? this.#renewed.ask() : undefined;
  }

  takeFetch(isToBroker: boolean): boolean {
    if (this.#isClosed) return true;
    if (!isToBroker) this.#renewed?.spend(1);
    if (this.#isAtLimit || !this.hasRequests(1 + (this.isSettled ? 0 : this.reserve.requests))) return false;
    if (!isToBroker) this.#fetches += 1;
    return true;
  }

  countRedirect(): void {
    this.#wasRedirected = true;
    this.#renewed?.spend(1);
    this.#fetches += 1;
  }

  countStep(): void {
    this.#steps += 1;
  }

  refusesStep({ ms, requests }: { readonly ms: number; readonly requests: number }): Resource | undefined {
    if (this.#isOutOfCpu || this.workEndsAt - this.#platform.now() < ms) return "time";
    return requests > 0 && this.#spareRequests < requests ? "requests" : undefined;
  }

  /** @param isToBroker True if the refused request was the broker's. No more are sent then. */
  hitRequestLimit(isToBroker = false): void {
    this.#isBrokerCutOff ||= isToBroker;
    if (this.#isAtLimit) return;
    this.#renewed?.refused();
    if (!this.#renewed?.goesOn) this.#renewed = undefined;
    this.#isAtLimit = this.#renewed === undefined;
    const started = this.#started - this.#atRenewal.started;
    // A single job that used everything says nothing about the others.
    if (started < 2) return;
    const perJob = (this.#limits.maxRequests - this.requests + this.#atRenewal.requests) / (started - 1);
    for (const costs of this.#costs.values()) if (costs.started > 0) costs.assumeHidden(1.5 * perJob);
  }

  // --- learning from claims and calls ---

  claimed(queue: QueueState, deliveries: readonly Delivery[]): void {
    this.#claims += 1;
    if (deliveries.length === 0) this.countPoll();
    if (this.#claims === 1 && this.#isFirst) this.#firstReplyMs = this.elapsedMs;
    const costs = this.costsOf(queue);
    if (deliveries.length === 0) this.whole.release(queue);
    if (!this.isRemote || this.#platform.requestMeter === undefined) return;
    // A drain that the platform cut off could store nothing. Its jobs are the only sign of that.
    for (const { suspect, attempt } of deliveries)
      if (suspect) costs.assumeHidden(Math.max(attempt, 2 * (costs.earlier?.hiddenPerJob ?? 0)));
  }

  started(queue: QueueState, { held }: HandlerCall): void {
    const costs = this.costsOf(queue);
    costs.started += held.length;
    this.#started += held.length;
    this.#hidden += costs.hiddenPerJob * held.length;
    this.#renewed?.reserve(costs.hiddenPerJob * held.length);
  }

  ran(queue: QueueState, call: HandlerCall, wasRefused: boolean, cutShort?: CutShort): string | undefined {
    const wasChosen = this.whole.release(queue);
    // Other queues use requests even if their claims have not returned yet.
    const isOnlyClaim = this.#claims === 1 && this.#queues.length === 1;
    const wasAlone = this.#isFirst && this.#started === 1 && (wasChosen || !this.isRemote || isOnlyClaim);
    this.costsOf(queue).record(call);
    this.ended += 1;
    this.#renewed?.spend(0);
    // The queue takes no more jobs until the renewal.
    if (queue.worker.running > 0 && wasRefused) void this.#renewed?.ask();
    if (cutShort === undefined) return undefined;
    return this.whole.judge(queue, { ...cutShort, call, wasEarly: this.#isEarly(call.startedAt), wasAlone });
  }

  readMemo({ name, memo }: BrokerQueue): Measured | undefined {
    const costs = new RequestCosts(memo, this.#limits.requestsPerJob);
    this.#costs.set(name, costs);
    return costs.earlier;
  }

  memo(queue: QueueState): string | undefined {
    const { averageMs, prefetch } = queue.claimSize;
    const costs = this.costsOf(queue);
    // The time of a job that was cut short may be unknown. The next drain has to learn of it all the same.
    if (!this.hasMemo || (averageMs === undefined && !costs.needsWholeBudget)) return undefined;
    // The next drain's first claim comes before its upkeep. A large one would put that further behind.
    const isBehind = this.isRemote && queue.addsUpkeep && (queue.upkeep?.isBusy || queue.upkeep?.isCutShort);
    return costs.memo({ averageMs: averageMs ?? 0, prefetch: isBehind ? 1 : prefetch });
  }
}
