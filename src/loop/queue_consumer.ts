/**
 * Performs the actions that `decide` returns for one queue: sends the requests to the broker, records their
 * replies in the queue's state, and has handlers started.
 *
 * @module
 */

import type {
  BrokerQueue,
  ClaimReply,
  ExchangeReply,
  RenewResult,
  Settlement,
  SettleResult,
} from "../broker.ts";
import { MEMBER_HEADER } from "../broker.ts";
import { isSchedule } from "../define/schedule.ts";
import { BrokerError, BrokerRefusedError, JobCancelledError, LeaseLostError } from "../errors.ts";
import { readMembership } from "../job/groups/headers.ts";
import { OutOfBudgetError } from "../job/running/job_budget.ts";
import { withoutOverrun } from "../job/saved.ts";
import { shownId } from "../names.ts";
import { asError, brokerBackoffMs, ignoreRejection, withDeadline } from "../util/async.ts";
import { NumberedIds } from "../util/numbered_ids.ts";
import type { ActiveJob } from "../worker/active_job.ts";
import { reportedAs } from "../worker/events.ts";
import type { HandOver } from "../worker/hand_over.ts";
import { HandlerRunner, type HandlerRunnerDeps } from "../worker/handlers.ts";
import type { HistoryRecorder } from "../worker/history_recorder.ts";
import { KeyGate } from "../worker/key_gate.ts";
import { ScheduleLink } from "../worker/schedule_link.ts";
import type { Action, PlannedClaim } from "./decide.ts";
import { joinAloneLine, leaveAloneLine } from "./last_chances.ts";
import { renewWithSteps, takeRenewals, takeSaves, takeVerdicts } from "./next_request.ts";
import { DUE_MARGIN_MS, nextPollMs } from "./polling.ts";
import type { Claim, HeldJob, Lease, OutgoingVerdict, Request } from "./records.ts";
import { sendRequest, verbOf } from "./send_request.ts";
import { NEVER, type QueueState } from "./state.ts";

/** The longest pauses after failed requests, in milliseconds. A stop has little time. */
const LONGEST_PAUSE_MS = 3_000;
const LONGEST_PAUSE_STOPPING_MS = 1_000;

export interface QueueConsumerDeps extends HandlerRunnerDeps {
  /** The broker's name. */
  readonly broker: string;
  readonly queue: BrokerQueue;
  /** Undefined if no history is kept. */
  readonly recorder: HistoryRecorder | undefined;
  readonly leasePrefix: string;
  readonly refused: (error: BrokerRefusedError) => void;
}

export class QueueConsumer {
  readonly state: QueueState;
  readonly handlers: HandlerRunner;
  readonly keys: KeyGate;
  readonly #deps: QueueConsumerDeps;
  readonly #schedules: ScheduleLink;
  readonly #leaseIds: NumberedIds;
  /** Failed requests in a row. */
  #failures = 0;
  /** Polls in a row that found the queue empty. */
  emptyPolls = 0;
  /** True if the last claim was a repeat and brought no job. The queue may have jobs all the same. */
  #wasUnclear = false;
  /** Ends the wait of a claim at the broker. */
  #endClaimWait: AbortController | undefined;
  /** True while the broker reports new work, so that polling is only a safety net. */
  isWatched = false;
  handOver: HandOver | undefined;

  constructor(deps: QueueConsumerDeps) {
    this.#deps = deps;
    this.state = deps.state;
    this.handlers = new HandlerRunner(deps);
    this.keys = new KeyGate(deps);
    this.#schedules = new ScheduleLink(deps);
    this.#leaseIds = new NumberedIds(deps.leasePrefix + deps.platform.randomId());
  }

  /** Returns the time after the action, which may have run a handler. */
  perform(action: Exclude<Action, { kind: "wait" | "yield" }>, now: number): number {
    const { state } = this;
    switch (action.kind) {
      case "loseLease":
        this.#loseLease(action.lease, "it ran out before it could be renewed");
        this.#deps.changed(now);
        break;
      case "giveUpRequest":
        this.#giveUp(action.request);
        break;
      case "timeOut":
        this.handlers.timeOut(action.run, now);
        break;
      case "interrupt":
        this.handlers.abortAll(new OutOfBudgetError("requests"));
        // No request is left to renew these leases. Check them again later.
        for (const lease of takeRenewals(state, now, false)) state.renewalFailed(lease, now);
        break;
      case "release":
        this.#release(action.jobs, now);
        break;
      case "start":
        return this.handlers.start(action.jobs, now);
      case "send":
        this.#sendVerdictsAndClaim(action.claim, now);
        break;
      case "renew":
        this.#send({ renew: takeRenewals(state, now, false) }, now);
        break;
      case "dropVerdicts":
        for (const { job } of state.verdicts.splice(0)) this.#loseJob(job);
        this.#deps.changed(now);
        break;
      case "endClaimWait":
        (state.unansweredClaim as Claim).isWaiting = false;
        this.#endClaimWait?.abort();
        this.#endClaimWait = undefined;
        break;
      case "abandon":
        // If the budget has no request left to abandon the lease, it expires instead.
        if (!state.worker.canAfford("verdicts", state)) state.unansweredClaim = undefined;
        else this.#send({ abandon: action.leaseId }, now);
        break;
      case "leaveAloneLine":
        leaveAloneLine(state);
        break;
      case "stopTaking":
        state.stoppedTaking = action.why;
        leaveAloneLine(state);
        // Other queues may have waited for this one.
        this.#deps.changed(now);
        break;
    }
    return now;
  }

  #release(jobs: readonly HeldJob[], now: number): void {
    const { state } = this;
    state.unqueue(jobs);
    state.taken -= jobs.length;
    for (const job of jobs) {
      // Forget that the job outlasted an earlier drain, so that drains put it off only once.
      const saved = withoutOverrun(job.delivery.saved);
      state.addVerdict(job, { kind: "release", ...(saved !== undefined && { saved }) }, now);
      if (job.isLastChance) state.releasedLastChances += 1;
    }
  }

  // --- requests ---

  /**
   * Sends the verdicts and a claim. If the broker has `exchange`, one request carries both, and renews the
   * leases that will soon be due. Otherwise each is a request of its own.
   */
  #sendVerdictsAndClaim(planned: PlannedClaim | undefined, now: number): void {
    const { state } = this;
    const claim = planned && this.#identified(planned);
    const verdicts = takeVerdicts(state);
    // Without `exchange`, saves beside a claim would be one more request. After a failure they are sent
    // alone, because a text that cannot be stored must not hold up other jobs.
    const canRide = this.#failures === 0 && (state.can.exchanges || verdicts.length > 0);
    const isForSaves = verdicts.length === 0 && claim === undefined;
    const saves = canRide || isForSaves ? takeSaves(state, verdicts) : [];
    renewWithSteps(state, saves, now);
    if (state.can.exchanges) {
      return this.#send({ verdicts, saves, renew: takeRenewals(state, now, true), claim }, now);
    }
    if (verdicts.length + saves.length > 0) this.#send({ verdicts, saves }, now);
    if (claim !== undefined) this.#send({ claim }, now);
  }

  /** Gives a new claim its lease id. A repeated claim keeps the id that it has. */
  #identified(claim: PlannedClaim): Claim {
    return claim.leaseId === undefined ? { ...claim, leaseId: this.#leaseIds.next() } : (claim as Claim);
  }

  /** Sends one request. Its reply goes to `#answered`, its failure to `#failed`. */
  #send(parts: Partial<Request>, now: number): void {
    const { queue, broker } = this.#deps;
    const { state } = this;
    const { claim, verdicts = [], saves = [], renew = [], abandon } = parts;
    const timeoutMs = state.options.settings.requestTimeoutMs + (claim?.waitMs ?? 0);
    const deadline = now + timeoutMs;
    const request: Request = { verdicts, saves, renew, claim, abandon, sentAt: now, deadline };
    const verb = verbOf(request, state.can.exchanges);
    state.addRequest(request);
    if (claim !== undefined) state.beginClaim(claim, now);
    if (claim?.isWaiting) this.#endClaimWait ??= new AbortController();
    const signal = claim?.isWaiting ? this.#endClaimWait?.signal : undefined;
    const memo = verdicts.length > 0 ? state.worker.budget?.memo(state) : undefined;
    // After a failure the history waits, because a note that cannot be stored must not hold up jobs.
    const canRide = this.#failures === 0 && abandon === undefined;
    const history = canRide ? this.#deps.recorder?.sendWith(request, now) : undefined;
    const fail = (error: unknown): void => this.#failed(request, asError(error));
    const send = (): Promise<ExchangeReply> =>
      sendRequest(queue, broker, history ? "exchange" : verb, request, signal, memo, history?.write);
    (this.handOver?.claimAfter(request, send) ?? send()).then((reply) => {
      history?.confirm(reply.history);
      const reading = reply.claimed && this.keys.refresh(reply.claimed);
      // If the paused keys cannot be read, the request is repeated and brings the same jobs.
      if (reading) reading.then(() => this.#answered(request, reply), fail);
      else this.#answered(request, reply);
    }, fail);
  }

  #answered(request: Request, reply: ExchangeReply): void {
    const { state } = this;
    for (const { jobId, message } of reply.warnings ?? []) this.#warn(jobId, message);
    if (!state.removeRequest(request)) return;
    const { verdicts, saves, renew, claim, sentAt } = request;
    const now = this.#deps.platform.now();
    for (const [index, { job, save }] of saves.entries()) {
      if (reply.settled[index] !== "lost") {
        job.stored.confirm(save, reply.settled[index] === "unseen");
        this.#pollTargets(save.verdict, request);
      } else if (job.canSave) this.#saveWasLost(job);
    }
    if (verdicts.length + saves.length > 0 || claim !== undefined) this.#failures = 0;
    for (const [index, entry] of verdicts.entries()) {
      const result = reply.settled[saves.length + index] as SettleResult;
      const kept = result === "done" && reply.hasKept && entry.verdict.kind === "ack" && entry.verdict.keep;
      if (result !== "unseen") this.handOver?.left(entry.delivery.id, kept ? kept.result : undefined);
      this.#settled(entry, result, request, now);
    }
    this.#renewed(renew, reply.renewed, sentAt);
    // A claim that waits for jobs does not show how fast the link is.
    const isMeasure = claim === undefined ? verdicts.length > 0 && !state.can.exchanges : claim.waitMs === 0;
    if (isMeasure) state.claimSize.tookRoundTrip(now - sentAt);
    if (request.abandon !== undefined) state.unansweredClaim = undefined;
    if (reply.claimed !== undefined) this.#claimed(claim as Claim, reply.claimed, sentAt, now);
    // The verdicts may have let other jobs past the queue's limits.
    else if (verdicts.length > 0 && state.worker.isDrain && state.can.exchanges) state.pollNow();
    this.#deps.changed();
  }

  #warn(jobId: string, message: string): void {
    try {
      const fields = { queue: this.state.name, job: shownId(jobId) };
      ignoreRejection(this.#deps.context.log?.("warn", message, fields));
    } catch {
      // A log that fails must not cost the other jobs of the reply.
    }
  }

  #settled({ job, verdict }: OutgoingVerdict, result: SettleResult, request: Request, now: number): void {
    const { state } = this;
    if (result === "unseen" && !job.lease.isLost) return job.pendingEnd?.conclude(true);
    if (result === "unseen") job.pendingEnd = undefined;
    if (result !== "done") return this.#loseJob(job);
    job.pendingEnd?.conclude(false);
    const { id: jobId, leaseId } = job.delivery;
    state.forgetJob(job);
    if (job.isCancelled) return;
    if (!isSchedule(job.delivery))
      this.#deps.events.emit({
        type: "settled",
        queue: state.name,
        jobId,
        leaseId,
        verdict: reportedAs(verdict),
      });
    this.#pollTargets(verdict, request);
    const membership = job.delivery.headers[MEMBER_HEADER];
    if (membership !== undefined && (verdict.kind === "ack" || verdict.kind === "dead"))
      state.worker.pollAgain(readMembership(membership).target);
    // This job now blocks its paused key. A claim finds out if the key was resumed meanwhile.
    if (verdict.kind === "retry" && verdict.keepsTurn) state.pollNow();
    // Without `exchange`, the claim beside this verdict may have come too early for the job.
    if (verdict.kind === "retry" && verdict.isFree && verdict.delayMs === 0 && !state.can.exchanges)
      state.pollNow();
    if (verdict.kind === "retry")
      state.retryAt = Math.min(state.retryAt, now + verdict.delayMs + DUE_MARGIN_MS);
  }

  #pollTargets({ enqueue, messages }: Settlement["verdict"], { followedBy }: Request): void {
    const { worker } = this.state;
    if (enqueue) for (const { queue } of enqueue) if (queue !== followedBy) worker.pollAgain(queue);
    if (messages) for (const { queue } of messages) if (queue !== followedBy) worker.pollAgain(queue);
  }

  #renewed(leases: readonly Lease[], results: readonly RenewResult[], sentAt: number): void {
    const { state } = this;
    const renewed: string[] = [];
    for (const [index, lease] of leases.entries()) {
      if (lease.isLost) continue;
      const result = results[index] as RenewResult;
      if (result === "lost") {
        this.#leaseWasLost(lease.id);
        continue;
      }
      state.extendLease(lease, sentAt);
      renewed.push(lease.id);
      if (result !== "held") for (const id of result.cancelled) this.#cancelled(lease, id);
    }
    if (renewed.length > 0) this.#deps.events.emit({ type: "renewed", queue: state.name, leaseIds: renewed });
  }

  /** Takes the jobs that a claim brought, and plans the next claim. */
  #claimed(claim: Claim, reply: ClaimReply, sentAt: number, now: number): void {
    const { events, platform } = this.#deps;
    const { state } = this;
    const { deliveries, nextDueMs } = reply;
    const { leaseId, max, slots, isResent } = claim;
    const got = deliveries.length;
    state.unansweredClaim = undefined;
    this.handOver?.claimed(deliveries);
    const schedules = deliveries.filter(isSchedule).length;
    const isKnown = got === 0 || nextDueMs === 0 || (nextDueMs ?? 0) > state.limits.leaseMs;
    events.emit({
      type: "claimed",
      queue: state.name,
      leaseId,
      asked: max,
      got,
      ...(schedules > 0 && { schedules }),
      ...(nextDueMs !== undefined && isKnown && { nextDueMs }),
      tookMs: now - sentAt,
    });

    if (got > 0) {
      this.handlers.unixOffsetMs = platform.wallNow() - now;
      if (state.waiting.length === 0) state.batchWaitsUntil = now + state.options.batchWaitMs;
      for (const job of state.addJobs(leaseId, deliveries, sentAt)) {
        if (this.#schedules.adopts(job) || this.handlers.finishUnrun(job, now)) continue;
        (job.isLastChance ? state.lastChances : state.waiting).push(job);
      }
      this.keys.putBack(now);
    }
    joinAloneLine(state, got);

    // A repeated claim also brings no job if its lease has ended. So claim once more to be sure.
    const isUnclear = got === 0 && isResent && !this.#wasUnclear;
    this.#wasUnclear = isUnclear;
    if (!isUnclear) state.claimSize.claimed(max, got, slots);
    state.dueInMs = Math.min(nextDueMs ?? NEVER, this.#schedules.claimed(reply.records));
    state.dueAt = now + state.dueInMs;
    state.wasEmpty = got === 0;
    if (got > 0) state.hasBacklog = undefined;
    state.worker.budget?.claimed(state, deliveries);
    // After a reply that was limited by its bytes, the broker has more jobs ready.
    const hasMore = got >= max || (got > 0 && nextDueMs === 0);
    if (got > 0) this.emptyPolls = 0;
    const waitsAgain = state.can.waits && !state.worker.isDrain;
    if (hasMore || isUnclear || waitsAgain) state.pollNow();
    // `pollAt` is already set if new jobs were reported while the claim was in flight.
    else if (state.pollAt === NEVER) this.#planPoll(got, state.dueInMs, now);
  }

  /** Call when the queue is empty, or nearly. A drain only polls again if other jobs keep it going. */
  #planPoll(got: number, nextDueMs: number | undefined, now: number): void {
    const { platform, events } = this.#deps;
    const { state } = this;
    const { budget } = state.worker;
    this.emptyPolls += 1;
    if (budget !== undefined) {
      state.foundEmpty = got === 0;
      const dueAt = nextDueMs === 0 ? NEVER : state.dueAt + DUE_MARGIN_MS;
      const isNeedless = this.isWatched && nextDueMs !== 0;
      state.pollAt = Math.min(dueAt, isNeedless ? NEVER : budget.nextPollAt(state, this.emptyPolls, now));
      return;
    }
    const ms = nextPollMs(this.emptyPolls, platform.random(), state.options, this.isWatched, nextDueMs);
    state.pollAt = now + ms;
    if (got === 0) events.emit({ type: "idle", queue: state.name, nextLookMs: ms });
  }

  #failed(request: Request, error: Error): void {
    const { platform, events } = this.#deps;
    const { state } = this;
    if (!state.removeRequest(request)) return;
    const { verdicts, saves, renew, claim } = request;
    const now = platform.now();
    for (const { job } of saves) if (job.canSave) state.saves.set(job, now);
    const verb = verbOf(request, state.can.exchanges);
    if (claim !== undefined) claim.isResent = true;
    for (const held of state.putBack(verdicts)) this.#loseJob(held);
    for (const lease of renew) if (!lease.isLost) state.renewalFailed(lease, now);
    if (error instanceof BrokerRefusedError) return this.#refuse(error);
    let retryInMs: number | undefined;
    if (verb !== "renew") {
      this.#failures += 1;
      retryInMs = this.#pauseMs();
      state.pausedUntil = now + retryInMs;
    }
    events.emit({ type: "brokerError", queue: state.name, verb, error, retryInMs });
    this.#deps.changed();
  }

  #giveUp(request: Request): void {
    const { broker } = this.#deps;
    const verb = verbOf(request, this.state.can.exchanges);
    const ms = Math.round(request.deadline - request.sentAt);
    this.#failed(
      request,
      new BrokerError(broker, verb, `The ${broker} broker did not answer ${verb} within ${ms} ms`),
    );
  }

  /** Call when the broker refuses the worker. Nothing is sent any more, so all jobs in hand are lost. */
  #refuse(error: BrokerRefusedError): void {
    const { events, refused, changed } = this.#deps;
    const { state } = this;
    if (state.isRefused) return;
    state.isRefused = true;
    leaveAloneLine(state);
    this.#loseAll("the broker refused the worker");
    events.emit({ type: "refused", queue: state.name, error });
    refused(error);
    changed();
  }

  // --- pauses, saves and cancellations ---

  /** Pauses the queue for all workers, and returns the jobs that have not started. */
  async pause(forMs: number): Promise<void> {
    const { platform, broker, queue, changed } = this.#deps;
    const { state } = this;
    const { requestTimeoutMs } = state.options.settings;
    await withDeadline(platform, requestTimeoutMs, broker, "pause", queue.pause?.(forMs) as Promise<void>);
    this.#release([...state.waiting], platform.now());
    changed();
  }

  save(job: ActiveJob, withinMs: number): void {
    const { saves } = this.state;
    const dueAt = this.#deps.platform.now() + withinMs;
    saves.set(job, Math.min(saves.get(job) ?? NEVER, dueAt));
    if (this.state.runs.size > 1) this.handlers.changedSoon();
    else this.#deps.changed();
  }

  /**
   * Aborts a job that was cancelled. The broker has deleted it, but counts it for the queue's limits until a
   * verdict comes. So the worker keeps the lease while the handler runs.
   */
  #cancelled(lease: Lease, jobId: string): void {
    const { state } = this;
    const job = state.findUnfinished(jobId).find((one) => one.lease === lease);
    if (job === undefined) return;
    job.isCancelled = true;
    this.handOver?.left(jobId);
    if (!job.isStarted) state.taken -= 1;
    const run = state.runs.all().find(({ held }) => held.includes(job));
    if (run === undefined) {
      state.unqueue([job]);
      state.addVerdict(job, { kind: "release" }, this.#deps.platform.now());
    } else
      this.handlers.abort(
        run.jobs[run.held.indexOf(job)] as ActiveJob,
        new JobCancelledError(shownId(jobId)),
      );
    this.#deps.events.emit({ type: "cancelled", queue: state.name, jobId, started: job.isStarted });
  }

  // --- losses ---

  /** Call when the broker rejects a save. If it stores no leases, only this job is lost. */
  #saveWasLost(job: ActiveJob): void {
    if (this.state.can.fenced) this.#leaseWasLost(job.leaseId);
    else this.handlers.abort(job, new LeaseLostError(job.id, "the broker no longer holds it"));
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
    for (const run of state.runs.all()) {
      for (const [index, { delivery }] of run.held.entries())
        if (run.held[index]?.lease === lease)
          this.handlers.abort(run.jobs[index] as ActiveJob, new LeaseLostError(shownId(delivery.id), why));
    }
    for (const held of lost) this.#loseJob(held);
    state.pollNow();
  }

  /** Gives up all leases, and ignores the replies to requests in flight. */
  #loseAll(why: string): void {
    const { state } = this;
    for (const { verdicts } of state.requests.splice(0)) for (const { job } of verdicts) this.#loseJob(job);
    for (const lease of [...state.leases]) this.#loseLease(lease, why);
  }

  #loseJob(job: HeldJob): void {
    const { state } = this;
    job.pendingEnd?.conclude(false);
    this.handOver?.left(job.delivery.id);
    if (!state.forgetJob(job) || job.isCancelled || isSchedule(job.delivery)) return;
    const { id: jobId, leaseId } = job.delivery;
    this.#deps.events.emit({ type: "lost", queue: state.name, jobId, leaseId, started: job.isStarted });
  }

  /** Ends the consumer. Jobs whose verdict the broker has not confirmed count as lost. Never rejects. */
  async close(): Promise<void> {
    const { state } = this;
    const { unansweredClaim, worker } = state;
    state.schedules?.close?.();
    this.handOver?.close();
    this.#loseAll("the worker has stopped");
    if (unansweredClaim === undefined || state.isRefused || !worker.canAfford("verdicts", state)) return;
    try {
      await this.#deps.queue.abandon?.([unansweredClaim.leaseId]);
    } catch {
      // The broker delivers its jobs again when the lease has expired.
    }
  }

  /** Shortens the pause after failed requests, because a stop has little time. */
  hurry(): void {
    this.#failures = 0;
    const { state } = this;
    state.pausedUntil = Math.min(state.pausedUntil, this.#deps.platform.now() + this.#pauseMs());
  }

  #pauseMs(): number {
    const longestMs = this.state.worker.phase === "running" ? LONGEST_PAUSE_MS : LONGEST_PAUSE_STOPPING_MS;
    return brokerBackoffMs(Math.max(1, this.#failures), this.#deps.platform.random(), longestMs);
  }
}
