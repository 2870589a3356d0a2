/**
 * How long a drain waits for jobs that are not due yet, and how many polls it can afford meanwhile.
 *
 * @module
 */
import { awaitedJobDueAt, isDueSoon, pollGapMs, pollWithRenewalAt } from "../polling.ts";
import type { QueueState } from "../queue_state.ts";
import { NEVER } from "../times.ts";
import type { DrainLimits } from "./planning.ts";
import type { TimeBudget } from "./time_budget.ts";

/** The share of the requests that polls of empty queues may use. */
const MAX_POLLING_SHARE = 0.1;
/**
 * A job that only a person can help is put off this long, in milliseconds. A later drain cannot tell it from
 * other delayed jobs, and waits if it is due soon. After a minute, it is due just as the next cron starts.
 */
const POSTPONE_MS = 60_000;

export class WaitPolicy {
  readonly #limits: DrainLimits;
  readonly #time: TimeBudget;
  #queues: readonly QueueState[] = [];
  #isRemote = true;
  /** Claims that brought no job, and polls of queues that are not open. */
  #emptyPolls = 0;

  constructor(limits: DrainLimits, time: TimeBudget) {
    this.#limits = limits;
    this.#time = time;
  }

  noteQueuesOpened(queues: readonly QueueState[], isRemote: boolean): void {
    this.#queues = queues;
    this.#isRemote = isRemote;
  }

  get #maxWaitMs(): number {
    const { maxWaitMs } = this.#limits;
    return maxWaitMs && maxWaitMs + this.#time.extendedMs;
  }

  /** Returns when the queue's next job is due, if the drain may wait that long. */
  awaitedJobDueAt(queue: QueueState): number | undefined {
    const at = awaitedJobDueAt(queue, this.#limits.waitsForDelayed);
    return at < this.#time.startedAt + this.#maxWaitMs ? at : undefined;
  }

  /** True if the drain would wait for a delayed job of a queue that is not open. */
  waitsForDelay(leaseMs: number, dueInMs: number): boolean {
    return isDueSoon(dueInMs, leaseMs) && this.#waitsForDelayedIn(dueInMs);
  }

  /** The least delay for a job that only a person can help, so that the drain does not wait for it. */
  get unawaitedDelayMs(): number {
    return this.#waitsForDelayedIn(0) ? POSTPONE_MS : 0;
  }

  #waitsForDelayedIn(ms: number): boolean {
    return this.#limits.waitsForDelayed && this.#time.elapsedMs + ms < this.#maxWaitMs;
  }

  /** Returns when to poll a queue that was found empty, while the drain goes on for other jobs. */
  nextPollAt(queue: QueueState, emptyPolls: number, now: number): number {
    if (!this.#isRemote) return now + pollGapMs(queue, emptyPolls, false);
    const mayPay = queue.dueInMs === 0 || this.mayPoll;
    return Math.min(pollWithRenewalAt(queue, now), mayPay ? now + pollGapMs(queue, emptyPolls, true) : NEVER);
  }

  /** True until polls of empty queues have used their share of the requests. */
  get mayPoll(): boolean {
    return this.#emptyPolls - this.#queues.length < this.#limits.maxRequests * MAX_POLLING_SHARE;
  }

  countPoll(): void {
    this.#emptyPolls += 1;
  }
}
