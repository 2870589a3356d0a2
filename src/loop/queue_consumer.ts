/**
 * Performs the actions that `decide` returns for one queue: sends the requests to the broker, records their
 * replies in the queue's state, and has the runner start and abort handlers.
 *
 * @module
 */

import type { BrokerQueue, ClaimReply, ExchangeReply, Settlement } from "../broker.ts";
import {
  BrokerError,
  BrokerRefusedError,
  JobCancelledError,
  JobTimeoutError,
  LeaseLostError,
  OutOfBudgetError,
} from "../errors.ts";
import { shownId } from "../names.ts";
import type { Platform } from "../platform.ts";
import { limitsRunning } from "../port/rules.ts";
import { asError, brokerBackoffMs } from "../util/async.ts";
import { NumberedIds } from "../util/numbered_ids.ts";
import { type Action, decide, type PlannedClaim } from "./decide.ts";
import { type EmitEvent, type LoopEvent, verdictName } from "./events.ts";
import {
  type Claim,
  type HandlerCall,
  type HeldJob,
  type Lease,
  ORDINARY_JOB,
  type OutgoingVerdict,
  type Request,
  type SavingJob,
} from "./held_work.ts";
import { giveTimeSlice, requestIsolation } from "./last_chances.ts";
import { RELEASE_SHARE } from "./lease_times.ts";
import { DUE_MARGIN_MS, nextPollMs } from "./polling.ts";
import type { QueueState } from "./queue_state.ts";
import {
  addRequest,
  beginClaim,
  putVerdictsBack,
  removeRequest,
  renewWithSaves,
  takeRenewals,
  takeSaves,
  takeVerdicts,
} from "./requests.ts";
import type { Runner } from "./runner.ts";
import { brokerMethodOf, type RequestParts, sendRequest } from "./send_request.ts";
import { AT_ONCE, NEVER } from "./times.ts";

/** The longest pauses after failed requests, in milliseconds. A stop has little time. */
const MAX_BACKOFF_MS = 3_000;
const MAX_STOP_BACKOFF_MS = 1_000;

/** How long a handler may ignore its timeout before its slot is taken back, in milliseconds. */
const TIMEOUT_GRACE_MS = 2_000;

/** After a paired claim, the next one is delayed by two round trips and this many milliseconds. */
const DEFERRED_CLAIM_MS = 25;

interface QueueConsumerDeps<Call extends HandlerCall> {
  readonly platform: Platform;
  /** The broker's name. */
  readonly broker: string;
  readonly queue: BrokerQueue;
  readonly state: QueueState<Call>;
  readonly runner: Runner<Call>;
  /** Begins the ids of leases. */
  readonly leasePrefix: string;
  readonly emit: EmitEvent;
  /** See `Loop.changed`. */
  readonly changed: (now?: number) => void;
}

export class QueueConsumer<Call extends HandlerCall = HandlerCall> {
  readonly state: QueueState<Call>;
  readonly #runner: Runner<Call>;
  readonly #deps: QueueConsumerDeps<Call>;
  readonly #leaseIdGenerator: NumberedIds;
  /** True if the last claim was a repeat and brought no job. The queue may have jobs all the same. */
  #wasResendEmpty = false;
  /** Ends the wait of a claim at the broker. */
  #endClaimWait: AbortController | undefined;

  constructor(deps: QueueConsumerDeps<Call>) {
    this.#deps = deps;
    this.state = deps.state;
    this.#runner = deps.runner;
    this.#leaseIdGenerator = new NumberedIds(deps.leasePrefix + deps.platform.randomId());
  }

  /** Returns the time after the action, which may have run a handler. */
  perform(action: Exclude<Action<Call>, { kind: "wait" | "yield" }>, now: number): number {
    const { state } = this;
    switch (action.kind) {
      case "loseLease":
        this.#loseLease(action.lease, "it ran out before it could be renewed");
        this.#deps.changed(now);
        break;
      case "giveUpRequest":
        this.#giveUpRequest(action.request);
        break;
      case "timeOut":
        this.#timeOut(action.call, now);
        break;
      case "interrupt":
        this.#interruptHandlers(action.expiring, now);
        break;
      case "release":
        if (action.areStuck) state.noteLackOfSlots(action.jobs.length);
        state.release(action.jobs, now);
        break;
      case "start":
        return this.#runner.start(action.jobs, now);
      case "send":
        this.#sendVerdictsAndClaim(action.claim, now);
        break;
      case "pollForCancels":
        state.pollForCancels(action.lease, now);
        break;
      case "renew":
        this.#send({ renew: takeRenewals(state, now, false) }, now);
        break;
      case "dropVerdicts":
        for (const { job } of state.verdicts.splice(0)) this.#loseJob(job);
        this.#deps.changed(now);
        break;
      case "endClaimWait":
        action.claim.isWaiting = false;
        this.#endClaimWait?.abort();
        this.#endClaimWait = undefined;
        break;
      case "abandon":
        this.#abandonLease(action.leaseId, now);
        break;
      case "endIsolation":
        state.endIsolation();
        break;
      case "giveTimeSlice":
        giveTimeSlice(state.worker, now);
        this.#deps.changed(now);
        break;
      case "renewLimits":
        state.worker.budget?.renewLimits();
        break;
      case "stopTaking":
        if (action.why !== "empty") state.worker.budget?.noteUsedUp(state, action.why, now);
        state.stopTaking(action.why);
        // Other queues may have waited for this one.
        this.#deps.changed(now);
        break;
    }
    return now;
  }

  /**
   * Lets `pair` send a claim right behind a request that brings work. Returns false if no claim may be sent.
   *
   * @param leading That request, if it is one of the loop's.
   */
  claimPaired(pair: (sendClaim: () => void) => void, leading?: Request): boolean {
    const { state } = this;
    const now = this.#deps.platform.now();
    const action = decide(state, now, AT_ONCE);
    if (action.kind !== "send" || action.claim === undefined) return false;
    pair(() => this.perform(action, now));
    state.deferredClaimAt = now + DEFERRED_CLAIM_MS + 2 * (state.claimSize.roundTripMs ?? 0);
    state.expectsWake = true;
    if (leading) leading.followedBy = state.name;
    return true;
  }

  // --- handlers ---

  /** Aborts a handler that ran too long. If it ignored that, stops waiting for it. */
  #timeOut(call: Call, now: number): void {
    const { timeoutMs = NEVER } = this.state.options;
    const leftMs = call.clock?.leftMs(call.startedAt + timeoutMs, now) ?? 0;
    if (leftMs > 0 && !call.isTimedOut) {
      call.timeoutAt = now + leftMs;
      return;
    }
    const timeout = new JobTimeoutError(timeoutMs);
    if (call.isTimedOut) {
      call.clock?.giveUp(timeout, now);
      return this.#runner.giveUp(call, timeout, now);
    }
    for (const index of call.held.keys()) this.#runner.abort(call, index, timeout);
    if (!call.hasStarted) return this.#runner.giveUp(call, timeout, now);
    call.isTimedOut = true;
    call.timeoutAt = now + TIMEOUT_GRACE_MS;
  }

  /** Aborts the handlers for lack of requests. Gives up those that ignore it, before their lease expires. */
  #interruptHandlers(expiring: Lease | undefined, now: number): void {
    this.abortAll(new OutOfBudgetError("requests"));
    if (expiring === undefined) return;
    const giveBackAt = expiring.sentAt + this.state.limits.leaseMs * RELEASE_SHARE;
    expiring.renewAt = now < giveBackAt ? giveBackAt : NEVER;
    if (now >= giveBackAt) this.giveUpHandlers("all");
  }

  /** Aborts the signals of all running handlers. */
  abortAll(reason: Error): void {
    for (const call of this.state.calls.all())
      for (const index of call.held.keys()) this.#runner.abort(call, index, reason);
  }

  /** Stops waiting for all calls, or only for those that have not reached their handler. */
  giveUpHandlers(which: "all" | "unstarted"): void {
    const now = this.#deps.platform.now();
    for (const call of this.state.calls.all())
      if (which === "all" || !call.hasStarted) this.#runner.giveUp(call, undefined, now);
  }

  // --- requests ---

  /**
   * Sends the verdicts and a claim. If the broker has `exchange`, one request carries both, and renews the
   * leases that will soon be due. Otherwise each is a request of its own.
   */
  #sendVerdictsAndClaim(planned: PlannedClaim | undefined, now: number): void {
    const { state } = this;
    const claim = planned && this.#withLeaseId(planned);
    const verdicts = takeVerdicts(state);
    // Without `exchange`, saves beside a claim would be one more request. After a failure they are sent
    // alone, because a text that cannot be stored must not hold up other jobs.
    const canRide = state.failures === 0 && state.sharesSaves && (state.can.exchange || verdicts.length > 0);
    const isForSaves = verdicts.length === 0 && claim === undefined;
    const saves = canRide || isForSaves ? takeSaves(state, verdicts, now) : [];
    renewWithSaves(state, saves, now);
    if (state.can.exchange) {
      return this.#send({ verdicts, saves, renew: takeRenewals(state, now, true), claim }, now);
    }
    if (verdicts.length + saves.length > 0) this.#send({ verdicts, saves }, now);
    if (claim !== undefined) this.#send({ claim }, now);
  }

  /** Gives up the lease of a claim that got no reply. If that is not possible, the lease expires. */
  #abandonLease(leaseId: string, now: number): void {
    const { state } = this;
    if (state.can.abandon && state.canAfford("verdicts")) return this.#send({ abandon: leaseId }, now);
    state.unansweredClaim = undefined;
    this.#deps.changed(now);
  }

  /** Gives a new claim its lease id. A repeated claim keeps the id that it has. */
  #withLeaseId(claim: PlannedClaim): Claim {
    return "leaseId" in claim ? claim : { ...claim, leaseId: this.#leaseIdGenerator.next() };
  }

  /** Sends one request. Its reply goes to `#onReply`, its failure to `#onFailure`. */
  #send({ claim, verdicts = [], saves = [], renew = [], abandon }: Partial<RequestParts>, now: number): void {
    const { queue, broker } = this.#deps;
    const { state } = this;
    if (claim?.isWaiting) this.#endClaimWait ??= new AbortController();
    const request: Request = {
      verb: brokerMethodOf({ verdicts, saves, renew, claim, abandon }, state.can.exchange),
      verdicts,
      saves,
      renew,
      claim,
      abandon,
      signal: claim?.isWaiting ? this.#endClaimWait?.signal : undefined,
      memo: verdicts.length > 0 ? state.worker.budget?.memo(state) : undefined,
      sentAt: now,
      deadline: now + (state.options.settings.requestTimeoutMs + (claim?.waitMs ?? 0)),
    };
    addRequest(state, request);
    if (claim !== undefined) beginClaim(state, claim, now);
    (this.#runner.send?.(request) ?? sendRequest(queue, broker, request)).then(
      (reply) => this.#onReply(request, reply),
      (error) => this.#onFailure(request, asError(error)),
    );
  }

  #onReply(request: Request, reply: ExchangeReply): void {
    const { state } = this;
    if (!removeRequest(state, request)) return;
    const { verdicts, saves, renew, claim, sentAt } = request;
    const now = this.#deps.platform.now();
    for (const [index, { job, save }] of saves.entries()) {
      if (reply.settled[index] !== "lost") {
        job.confirmSave(save, reply.settled[index] === "unseen");
        this.#pollTargetQueues(save.verdict, request);
      } else if (job.canSave) this.#saveWasLost(job);
    }
    if (request.verb !== "renew") state.failures = 0;
    for (const [index, entry] of verdicts.entries()) {
      const { job } = entry;
      const result = reply.settled[saves.length + index];
      if (result === "done") this.#onSettled(entry, request, reply, now);
      else if (result === "unseen" && !job.lease.isLost) job.pendingEnd?.conclude(true);
      else {
        if (result === "unseen") job.pendingEnd = undefined;
        this.#loseJob(job);
      }
    }
    this.#onRenewed(renew, reply, sentAt);
    // A claim that waits for jobs does not show how fast the link is.
    const isMeasure = claim === undefined ? verdicts.length > 0 && !state.can.exchange : claim.waitMs === 0;
    if (isMeasure) state.claimSize.noteRoundTrip(now - sentAt);
    if (request.abandon !== undefined) state.unansweredClaim = undefined;
    if (claim && reply.claimed) this.#onClaimed(claim, reply.claimed, sentAt, now);
    // The verdicts may have let other jobs past the queue's limits.
    else if (
      verdicts.length > 0 &&
      state.worker.isDrain &&
      (state.can.exchange || limitsRunning(state.options.settings.rules))
    )
      state.pollNow();
    this.#deps.changed();
  }

  /** Call when the broker has confirmed a verdict. */
  #onSettled({ job, verdict }: OutgoingVerdict, request: Request, reply: ExchangeReply, now: number): void {
    const { state } = this;
    job.pendingEnd?.conclude(false);
    const { id: jobId, leaseId } = job.delivery;
    state.forgetJob(job);
    if (job.isCancelled) return;
    if (!job.traits.emitsNoEvents)
      this.#deps.emit({ type: "settled", queue: state.name, jobId, leaseId, verdict: verdictName(verdict) });
    this.#pollTargetQueues(verdict, request);
    this.#runner.onJobGone?.(job, verdict, reply);
    // This job now blocks its key. A claim finds out if the reason for that has ended meanwhile.
    if (verdict.kind === "retry" && verdict.keepsTurn) state.pollNow();
    // Without `exchange`, the claim beside this verdict may have come too early for the job.
    if (verdict.kind === "retry" && verdict.isFree && verdict.delayMs === 0 && !state.can.exchange)
      state.pollNow();
    if (verdict.kind === "retry" && !(job.needsPerson && state.worker.isDrain))
      state.retryAt = Math.min(state.retryAt, now + verdict.delayMs + DUE_MARGIN_MS);
  }

  /** Polls the queues that got work from a verdict or a save. */
  #pollTargetQueues({ enqueue, messages }: Settlement["verdict"], { followedBy }: Request): void {
    const { worker } = this.state;
    if (enqueue) for (const { queue } of enqueue) if (queue !== followedBy) worker.pollAgain(queue);
    if (messages) for (const { queue } of messages) if (queue !== followedBy) worker.pollAgain(queue);
  }

  #onRenewed(leases: readonly Lease[], reply: ExchangeReply, sentAt: number): void {
    const { state } = this;
    const renewed: string[] = [];
    for (const [index, lease] of leases.entries()) {
      if (lease.isLost) continue;
      const result = reply.renewed[index] ?? "lost";
      if (result === "lost") {
        this.#leaseWasLost(lease.id);
        continue;
      }
      state.extendLease(lease, sentAt);
      renewed.push(lease.id);
      if (result !== "held") for (const id of result.cancelled) this.#onCancelled(lease, id);
    }
    if (renewed.length > 0) this.#deps.emit({ type: "renewed", queue: state.name, leaseIds: renewed });
  }

  /** Takes the jobs that a claim brought, and plans the next claim. */
  #onClaimed(claim: Claim, reply: ClaimReply, sentAt: number, now: number): void {
    const { emit } = this.#deps;
    const { state } = this;
    const { deliveries, nextDueMs } = reply;
    const { leaseId, max, slots, isResent } = claim;
    const got = deliveries.length;
    state.unansweredClaim = undefined;
    const traits = deliveries.map((delivery) => this.#runner.traitsOf?.(delivery) ?? ORDINARY_JOB);
    const isKnown = got === 0 || nextDueMs === 0 || (nextDueMs ?? 0) > state.limits.leaseMs;
    const event: LoopEvent = {
      type: "claimed",
      queue: state.name,
      leaseId,
      asked: max,
      got,
      ...(nextDueMs !== undefined && isKnown && { nextDueMs }),
      tookMs: now - sentAt,
    };
    emit(event, deliveries);

    if (got > 0 && state.waiting.length === 0) state.beginBatchWait(now);
    const jobs = got > 0 ? state.addJobs(leaseId, deliveries, sentAt, now, traits, reply.firstRenewalMs) : [];
    if (claim.isAhead && state.worker.isDrain && jobs[0]) state.planCancelPoll(jobs[0].lease, now);
    if (this.#runner.admit === undefined) for (const job of jobs) state.addWaiting(job);
    const againInMs = this.#runner.admit?.(jobs, reply, now) ?? NEVER;
    requestIsolation(state, got);

    // A repeated claim also brings no job if its lease has ended. So claim once more to be sure.
    const isUnclear = got === 0 && isResent && !this.#wasResendEmpty;
    this.#wasResendEmpty = isUnclear;
    // The broker has more jobs ready, for example after a reply that was limited by its bytes.
    const isCutShort = got > 0 && got < max && nextDueMs === 0;
    if (!isUnclear && !isCutShort) state.claimSize.noteClaim(max, got, slots);
    state.dueInMs = Math.min(nextDueMs ?? NEVER, againInMs);
    state.nextJobDueAt = now + state.dueInMs;
    state.lastClaim = got === 0 ? "empty" : "mayHaveMore";
    if (got > 0) state.hasBacklog = undefined;
    if (got > 0) state.worker.resumeEmptyQueues();
    if (got > 0 && state.worker.isDrain) state.hadKeys ||= deliveries.some(({ key }) => key !== undefined);
    state.worker.budget?.noteClaim(state, deliveries);
    const hasMore = got >= max || isCutShort || reply.isCatchingUp;
    if (got > 0) state.emptyPolls = 0;
    const waitsAgain = state.can.longPoll && !state.worker.isDrain;
    if (hasMore || isUnclear || waitsAgain) state.pollNow();
    // `pollAt` is already set if new jobs were reported while the claim was in flight.
    else if (state.pollAt === NEVER) this.#planPoll(got, state.dueInMs, now);
  }

  /** Call when the queue is empty, or nearly. A drain only polls again if other jobs keep it going. */
  #planPoll(got: number, nextDueMs: number | undefined, now: number): void {
    const { platform, emit } = this.#deps;
    const { state } = this;
    const { budget } = state.worker;
    state.emptyPolls += 1;
    if (budget !== undefined) {
      if (got === 0) state.lastClaim = "drained";
      const dueAt = nextDueMs === 0 ? NEVER : state.nextJobDueAt + DUE_MARGIN_MS;
      const isNeedless = state.isWatched && nextDueMs !== 0;
      state.pollAt = Math.min(dueAt, isNeedless ? NEVER : budget.nextPollAt(state, state.emptyPolls, now));
      return;
    }
    const ms = nextPollMs(state.emptyPolls, platform.random(), state.options, state.isWatched, nextDueMs);
    state.pollAt = now + ms;
    if (got === 0) emit({ type: "idle", queue: state.name, nextLookMs: ms });
  }

  #onFailure(request: Request, error: Error): void {
    const { platform, emit } = this.#deps;
    const { state } = this;
    if (!removeRequest(state, request)) return;
    const { verb, verdicts, saves, renew, claim } = request;
    const now = platform.now();
    for (const { job } of saves) if (job.canSave) state.saves.set(job, now);
    if (claim !== undefined) claim.isResent = true;
    for (const held of putVerdictsBack(state, verdicts)) this.#loseJob(held);
    for (const lease of renew) if (!lease.isLost) state.renewalFailed(lease, now);
    if (error instanceof BrokerRefusedError && !state.worker.mustOutlastOutage) return this.#onRefused(error);
    // Saves that overlap fail together. That counts as one try, for the pause and for a drain's patience.
    if (saves.length > 0 && !state.sharesSaves && request.sentAt < state.failedAt)
      return this.#deps.changed();
    let retryInMs: number | undefined;
    if (verb !== "renew") {
      state.failures += 1;
      state.failedAt = now;
      retryInMs = Math.max(this.#backoffMs(), Math.floor(state.worker.budget?.minBackoffMs(state, now) ?? 0));
      state.backoffUntil = now + retryInMs;
    }
    emit({ type: "brokerError", queue: state.name, verb, error, retryInMs });
    this.#deps.changed();
  }

  #giveUpRequest(request: Request): void {
    const { broker } = this.#deps;
    const { verb } = request;
    const ms = Math.round(request.deadline - request.sentAt);
    this.#onFailure(
      request,
      new BrokerError(broker, verb, `The ${broker} broker did not answer ${verb} within ${ms} ms`),
    );
  }

  /** Call when the broker refuses the worker. Nothing is sent any more, so all jobs in hand are lost. */
  #onRefused(error: BrokerRefusedError): void {
    const { emit, changed } = this.#deps;
    const { state } = this;
    if (state.isRefused) return;
    state.isRefused = true;
    state.endIsolation();
    this.#loseAllLeases("the broker refused the worker");
    emit({ type: "refused", queue: state.name, error });
    changed();
  }

  // --- cancellations and losses ---

  /**
   * Aborts a job that was cancelled. The broker has deleted it, but counts it for the queue's limits until a
   * verdict comes. So the worker keeps the lease while the handler runs.
   */
  #onCancelled(lease: Lease, jobId: string): void {
    const { state } = this;
    const job = state.findUnfinished(jobId).find((one) => one.lease === lease);
    if (job === undefined) return;
    job.isCancelled = true;
    this.#runner.onJobGone?.(job);
    if (!job.isStarted) state.takenJobs -= 1;
    const call = state.calls.find(({ held }) => held.includes(job));
    if (call === undefined) {
      state.removeWaiting([job]);
      state.addVerdict(job, { kind: "release" }, this.#deps.platform.now());
    } else this.#runner.abort(call, call.held.indexOf(job), new JobCancelledError(shownId(jobId)));
    this.#deps.emit({ type: "cancelled", queue: state.name, jobId, started: job.isStarted });
  }

  /** Call when the broker rejects a save. If it stores no leases, only this job is lost. */
  #saveWasLost({ delivery }: SavingJob): void {
    if (this.state.can.renewExpired) this.#leaseWasLost(delivery.leaseId);
    else this.#abortLostJobs((job) => job.delivery === delivery, "the broker no longer holds it");
  }

  /** Call when a reply shows that the broker no longer holds a lease. */
  #leaseWasLost(leaseId: string): void {
    const lease = this.state.leases.find(({ id }) => id === leaseId);
    if (lease !== undefined) this.#loseLease(lease, "the broker no longer holds it");
  }

  /** Gives up a lease. Its handlers are aborted, and their verdicts are not sent. */
  #loseLease(lease: Lease, why: string): void {
    const { state } = this;
    const lost = state.dropLease(lease);
    this.#abortLostJobs((job) => job.lease === lease, why);
    for (const held of lost) this.#loseJob(held);
    state.pollNow();
  }

  #abortLostJobs(isLost: (job: HeldJob) => boolean, why: string): void {
    for (const call of this.state.calls.all())
      for (const [index, job] of call.held.entries())
        if (isLost(job)) this.#runner.abort(call, index, new LeaseLostError(shownId(job.delivery.id), why));
  }

  /** Gives up all leases, and ignores the replies to requests in flight. */
  #loseAllLeases(why: string): void {
    const { state } = this;
    for (const { verdicts } of state.requests.splice(0)) for (const { job } of verdicts) this.#loseJob(job);
    for (const lease of [...state.leases]) this.#loseLease(lease, why);
  }

  #loseJob(job: HeldJob): void {
    const { state } = this;
    job.pendingEnd?.conclude(false);
    this.#runner.onJobGone?.(job);
    if (!state.forgetJob(job) || job.isCancelled || job.traits.emitsNoEvents) return;
    const { id: jobId, leaseId } = job.delivery;
    this.#deps.emit({ type: "lost", queue: state.name, jobId, leaseId, started: job.isStarted });
  }

  /** Ends the consumer. Jobs whose verdict the broker has not confirmed count as lost. Never rejects. */
  async close(): Promise<void> {
    const { state } = this;
    const { unansweredClaim } = state;
    this.#loseAllLeases("the worker has stopped");
    if (unansweredClaim === undefined || state.isRefused || !state.canAfford("verdicts")) return;
    try {
      await this.#deps.queue.abandon?.([unansweredClaim.leaseId]);
    } catch {
      // The broker delivers its jobs again when the lease has expired.
    }
  }

  /** Shortens the pause after failed requests, because a stop has little time. */
  shortenBackoff(): void {
    const { state } = this;
    state.failures = Math.min(state.failures, 1);
    state.backoffUntil = Math.min(state.backoffUntil, this.#deps.platform.now() + this.#backoffMs());
  }

  #backoffMs(): number {
    const longestMs = this.state.worker.phase === "running" ? MAX_BACKOFF_MS : MAX_STOP_BACKOFF_MS;
    return brokerBackoffMs(Math.max(1, this.state.failures), this.#deps.platform.random(), longestMs);
  }
}
