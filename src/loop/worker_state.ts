/**
 * The state that the queues of a worker or a drain share.
 *
 * @module
 */
import type { InContext } from "../platform.ts";
import { EventLoopWatch, MAX_TICK_MS } from "./block_watch.ts";
import type { BudgetEnd } from "./budget/planning.ts";
import type { Budget } from "./budget/questions.ts";

/** The part of `QueueState` that its worker needs. */
interface QueueOfWorker {
  readonly name: string;
  readonly calls: { readonly size: number };
  readonly heldCount: number;
  readonly takesJobs: boolean;
  readonly wasEmpty: boolean;
  readonly holdsNoLease: boolean;
  stoppedTaking: BudgetEnd | "empty" | undefined;
  pollNow(): void;
  noteEventLoopLag(ms: number, now: number): void;
}

export class WorkerState<Queue extends QueueOfWorker> {
  readonly queues: Queue[] = [];
  readonly budget: Budget<Queue> | undefined;
  /**
   * - `stopping`: nothing is claimed or started, and running handlers may finish.
   * - `interrupting`: handlers get no more time, and their signals are aborted.
   * - `flushing`: no handler is waited for any more, and the last verdicts are sent.
   */
  phase: "running" | "stopping" | "interrupting" | "flushing" = "running";
  /** The queues that need the worker for themselves. The first of them has it. See last_chances.ts. */
  readonly isolatedQueues: Queue[] = [];
  /** The number of last chances in hand that do not run. Nothing else may start: it could kill the worker. */
  idleLastChances = 0;
  /** How long last chances have run since the other queues had a time slice, in milliseconds. */
  isolatedMs = 0;
  /** Handlers start in it. The loop itself has the context of the request or job that last woke it. */
  readonly inEmptyContext: InContext | undefined;
  /** Calls the app's other functions in it, if the platform can enter it at once. */
  readonly runDetached = <T>(run: () => T): T =>
    this.inEmptyContext?.(() => true) === true ? (this.inEmptyContext(run) as T) : run();
  readonly eventLoop: EventLoopWatch = new EventLoopWatch();
  /** How long the event loop was blocked, if no event has reported it yet. */
  #blockedMs = 0;
  /** True if the last handler that was called kept the event loop busy for long. */
  isCpuBound = false;
  #onWorkInUnopened: ((queueName: string) => void) | undefined;

  constructor(budget?: Budget<Queue>, inEmptyContext?: InContext) {
    this.budget = budget;
    this.inEmptyContext = inEmptyContext;
  }

  get isDrain(): boolean {
    return this.budget !== undefined;
  }

  /**
   * Call after code that may have blocked the event loop. Requests and leases that ran out meanwhile get
   * another chance.
   */
  checkEventLoop(now: number): void {
    const ms = this.eventLoop.takeBlockedMs(now);
    if (ms === undefined) return;
    // If no handler runs, the whole machine was paused.
    if (this.running > 0) this.#blockedMs = Math.max(this.#blockedMs, ms);
    for (const queue of this.queues) queue.noteEventLoopLag(ms, now);
  }

  /** Returns the longest block of the event loop since the last call, in milliseconds. */
  takeBlockedMs(now: number): number {
    this.checkEventLoop(now);
    const ms = this.#blockedMs;
    this.#blockedMs = 0;
    return ms;
  }

  /** Call with the time that a handler took to hand control back. */
  handlerReturnedAfter(ms: number): void {
    this.isCpuBound = ms >= MAX_TICK_MS;
  }

  /** Has `listener` called when a queue that is not open has new jobs. */
  onWorkInUnopened(listener: (queueName: string) => void): void {
    this.#onWorkInUnopened = listener;
  }

  /** Polls a queue again. Call when a job of this worker has enqueued others there. */
  pollAgain(queueName: string): void {
    const queue = this.queues.find(({ name }) => name === queueName);
    if (queue === undefined) return this.#onWorkInUnopened?.(queueName);
    if (queue.stoppedTaking === "empty") queue.stoppedTaking = undefined;
    queue.pollNow();
  }

  /** Call when a claim has brought jobs. A drain then goes on, so its empty queues take jobs again. */
  resumeEmptyQueues(): void {
    for (const queue of this.queues) if (queue.stoppedTaking === "empty") queue.stoppedTaking = undefined;
  }

  get running(): number {
    let running = 0;
    for (const queue of this.queues) running += queue.calls.size;
    return running;
  }

  /** True if the drain must not give up on its broker: no other would start until its handlers have ended. */
  get mustOutlastOutage(): boolean {
    return this.budget?.kind === "lasting" && this.running > 0;
  }

  /** True while a drain has jobs in hand, or waits for one. Its empty queues are polled until then. */
  get hasWork(): boolean {
    return this.queues.some(
      (queue) =>
        queue.heldCount > 0 ||
        queue.calls.size > 0 ||
        (queue.takesJobs && (!queue.wasEmpty || this.budget?.awaitsDueJob(queue))),
    );
  }

  get holdsNoLease(): boolean {
    return this.queues.every((queue) => queue.holdsNoLease);
  }
}
