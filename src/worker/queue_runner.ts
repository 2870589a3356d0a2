/**
 * Joins the features of one queue to the loop: handlers, schedules, paused keys, groups, the history and
 * hand-overs.
 *
 * @module
 */
import {
  type ClaimReply,
  type Delivery,
  type ExchangeReply,
  MEMBER_HEADER,
  type Verdict,
} from "../broker.ts";
import { namedError } from "../define/on_error.ts";
import { isSchedule, type ScheduleKeeper } from "../define/schedule.ts";
import { readMembership } from "../job/groups/headers.ts";
import { attemptOf, isAloneAfterCrash, overrunOf, runsAlone } from "../job/saved.ts";
import { type JobTraits, ORDINARY_JOB } from "../loop/held_work.ts";
import type { Runner } from "../loop/runner.ts";
import { sendRequest } from "../loop/send_request.ts";
import type { JobView, RequestView } from "../loop/views.ts";
import { shownId } from "../names.ts";
import { ignoreRejection, withDeadline } from "../util/async.ts";
import { timeSpan } from "../util/duration_text.ts";
import type { ActiveCall } from "./active_call.ts";
import type { ActiveJob } from "./active_job.ts";
import { logDuplicates } from "./follow_up_ids.ts";
import type { HandOver } from "./hand_over.ts";
import { HandlerRunner, type HandlerRunnerDeps } from "./handlers.ts";
import { LATE_MS } from "./history/activity.ts";
import type { HistoryRecorder } from "./history_recorder.ts";
import { KeyGate } from "./key_gate.ts";
import { RetryNews } from "./retry_news.ts";
import { ScheduleLink } from "./schedule_link.ts";
import type { WorkWatch } from "./work_watch.ts";

interface QueueRunnerDeps extends HandlerRunnerDeps {
  /** Set if the queue has records. */
  readonly keeper: ScheduleKeeper | undefined;
  /** Undefined if no history is kept. */
  readonly recorder: HistoryRecorder | undefined;
}

export class QueueRunner extends HandlerRunner implements Runner<ActiveCall> {
  readonly deps: QueueRunnerDeps;
  readonly keys: KeyGate;
  readonly retryNews: RetryNews;
  readonly upkeep: ScheduleKeeper | undefined;
  readonly #schedules: ScheduleLink;
  watch: WorkWatch | undefined;
  handOver: HandOver | undefined;

  constructor(deps: QueueRunnerDeps) {
    super(deps);
    this.deps = deps;
    this.keys = new KeyGate(deps);
    this.retryNews = new RetryNews(deps);
    this.#schedules = new ScheduleLink(deps, deps.keeper, this.ends);
    this.upkeep = deps.keeper;
  }

  traitsOf(delivery: Delivery): JobTraits {
    const emitsNoEvents = isSchedule(delivery);
    if (!emitsNoEvents && !delivery.suspect && delivery.saved === undefined) return ORDINARY_JOB;
    const { maxAttempts } = this.deps.context.options;
    return { emitsNoEvents, isLastChance: isLastChance(delivery, maxAttempts), overrun: overrunOf(delivery) };
  }

  admit(jobs: readonly JobView[], reply: ClaimReply, now: number): number {
    const { platform, state } = this.deps;
    this.handOver?.claimed(reply.deliveries);
    this.ends.claimed(reply);
    if (jobs.length > 0) {
      this.unixOffsetMs = platform.wallNow() - now;
      for (const job of jobs)
        if (!this.#schedules.adopts(job) && !this.finishUnrun(job, now)) state.addWaiting(job);
      this.keys.putBack(now);
    }
    return this.#schedules.claimed(reply);
  }

  async send(request: RequestView): Promise<ExchangeReply> {
    const { queue, state, recorder, context, failures } = this.deps;
    if (request.renew.length > 0) this.#warnOfLongCalls(request.sentAt);
    // After a failure the history waits, because a note that cannot be stored must not hold up jobs.
    const canRide = state.failures === 0 && request.abandon === undefined;
    const history = canRide ? recorder?.sendWith(request, request.sentAt) : undefined;
    const send = (): Promise<ExchangeReply> =>
      sendRequest(queue, context.broker.name, request, history && { history: history.write });
    const reply = await (this.handOver?.claimAfter(request, send) ?? send());
    history?.confirm(reply.history);
    if (reply.duplicates) logDuplicates(context, request, reply.duplicates, state.failures > 0);
    if (state.worker.isDrain) this.#schedules.answered(request);
    // If the paused keys cannot be read, the request is repeated and brings the same jobs.
    const reading = reply.claimed && this.keys.refresh(reply.claimed);
    if (reading) await reading;
    failures.answered(state, request, Boolean(reply.claimed?.deliveries.length));
    for (const { jobId, message, isDead } of reply.warnings ?? []) {
      this.#warn(jobId, message);
      if (isDead)
        context.failed(namedError("RefusedVerdictError", message), { kind: "job", id: jobId, isFinal: true });
    }
    return reply;
  }

  /**
   * Warns of a handler without a timeout that runs for long.
   * If it hangs, renewals keep its job held for ever. The steps of workflows have a default timeout.
   */
  #warnOfLongCalls(now: number): void {
    const { state, context } = this.deps;
    if (context.isWorkflow || context.options.timeoutMs !== undefined) return;
    for (const call of state.calls.all()) {
      if (call.isOverdue || now - call.startedAt < LATE_MS) continue;
      call.isOverdue = true;
      const what = `The handler has run for ${timeSpan(now - call.startedAt)}, and keeps its slot forever if it hangs`;
      this.#warn((call.held[0] as JobView).delivery.id, `${what}. Set its timeout above your longest job`);
    }
  }

  #warn(jobId: string, message: string): void {
    const { context, state } = this.deps;
    try {
      ignoreRejection(context.log?.("warn", message, { queue: state.name, job: shownId(jobId) }));
    } catch {
      // A log that fails must not cost the other jobs of the reply.
    }
  }

  onJobGone(job: JobView, verdict?: Verdict, reply?: ExchangeReply): void {
    const { delivery } = job;
    if (verdict === undefined) this.lateSuccesses.lost(job);
    else this.retryNews.note(verdict);
    this.earlyRetries.left(job, verdict);
    const kept = reply?.hasKept && verdict?.kind === "ack" ? verdict.keep : undefined;
    this.handOver?.left(delivery.id, kept?.result);
    // The last job of a group enqueues the one that follows it.
    const membership = delivery.headers[MEMBER_HEADER];
    if (membership !== undefined && (verdict?.kind === "ack" || verdict?.kind === "dead"))
      this.deps.state.worker.pollAgain(readMembership(membership).target);
  }

  // --- for running jobs ---

  /** Pauses the queue for all workers, and returns the jobs that have not started. */
  async pause(forMs: number): Promise<void> {
    const { platform, context, queue, state, changed } = this.deps;
    const { requestTimeoutMs } = state.options.settings;
    const pausing = queue.pause?.(forMs) as Promise<void>;
    await withDeadline(platform, requestTimeoutMs, context.broker.name, "pause", pausing);
    state.release([...state.waiting], platform.now());
    changed();
  }

  /** See {@linkcode JobContext.save}. */
  save(job: ActiveJob, withinMs: number): void {
    const { platform, state, changed } = this.deps;
    state.saveBy(job, platform.now() + withinMs);
    if (state.calls.size > 1) this.changedSoon();
    else changed();
  }
}

/**
 * True for a job that lost its worker before, and now has to run alone. See loop/last_chances.ts.
 *
 * A run charges a crash to its steps, so the same rule counts their attempts. The run saves such steps in
 * `aloneFor`, and is a last chance until they have ended.
 */
export function isLastChance(delivery: Delivery, maxAttempts: number): boolean {
  if (runsAlone(delivery)) return true;
  return delivery.suspect && !isSchedule(delivery) && isAloneAfterCrash(attemptOf(delivery), maxAttempts);
}
