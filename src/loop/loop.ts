/**
 * The consume loop. It asks `decide` for the next action of each queue, and has the queue's consumer perform
 * it. Workers and drains use the same loop.
 *
 * @module
 */

import { type BrokerQueue, offers, supports } from "../broker.ts";
import type { Job } from "../define/job.ts";
import type { WorkerQueue } from "../define/worker.ts";
import type { WorkerStoppedError } from "../errors.ts";
import { outsideHandlers } from "../job/running/job_budget.ts";
import type { CancelTimer, Platform } from "../platform.ts";
import { settledWithin } from "../util/async.ts";
import { addRunner, type JobRunner } from "../util/running_jobs.ts";
import { QueueEvents } from "../worker/events.ts";
import { FailureLog } from "../worker/failure_log.ts";
import { hasHistory } from "../worker/history/activity.ts";
import { newWriter } from "../worker/history/entries.ts";
import { HistoryRecorder } from "../worker/history_recorder.ts";
import { contextOf, type OpenedQueue, prepareQueue, type WorkerLoopDeps } from "../worker/queue_setup.ts";
import { decide } from "./decide.ts";
import { QueueConsumer, type QueueConsumerDeps } from "./queue_consumer.ts";
import { NEVER, QueueState, WorkerState } from "./state.ts";
import type { WorkWatch } from "./work_watch.ts";

/** How soon after an action the loop checks whether the event loop was blocked, in milliseconds. */
const CHECK_MS = 10;
/** The time between those checks while handlers run and the loop is idle, in milliseconds. */
const IDLE_CHECK_MS = 1_000;
/** The most that rounding can change a time on a large clock, in milliseconds. */
const ROUNDING_MS = 0.001;
const CLOSE_WAIT_MS = 1_000;

/** How long each part of a stop may take, in milliseconds. */
export interface StopTimes {
  readonly graceMs: number;
  readonly abortWaitMs: number;
  readonly settleWaitMs: number;
  /** When the stop has to be over, on the platform's clock. Default never. */
  readonly overAt?: number | undefined;
}

/**
 * The consume loop of all queues of a worker or a drain. `startWorker` and `drain` open, start and stop it.
 * It has one timer, and one {@linkcode QueueConsumer} for each queue.
 */
export class WorkerLoop implements JobRunner {
  readonly state: WorkerState;
  readonly brokerQueues: BrokerQueue[] = [];
  /** In the order of `state.queues`. */
  readonly queueEvents: QueueEvents[] = [];
  readonly recorders: HistoryRecorder[] = [];
  /** Identifies this loop in the histories. */
  #writer: string | undefined;
  readonly #deps: WorkerLoopDeps;
  readonly #platform: Platform;
  readonly #consumers: QueueConsumer[] = [];
  /** The consumers in the order in which they act. */
  #inTurn: readonly QueueConsumer[] = [];
  /** The subscriptions to news of the queues, if the broker reports new work. */
  readonly #watches: WorkWatch[] = [];
  #cancelTimer: CancelTimer | undefined;
  #firesAt = NEVER;
  readonly #waiters = new Set<() => void>();
  /** True while the queues act. */
  #isPassing = false;
  /** True if the state has changed since the queues were last asked for their next action. */
  #isStale = false;
  /** Set while the loop pauses, so that the runtime can do I/O and fire timers. */
  #cancelYield: CancelTimer | undefined;
  #removeRunner: (() => void) | undefined;
  #isClosed = false;

  constructor(deps: WorkerLoopDeps) {
    const { log } = deps;
    if (log !== undefined)
      deps.events.on(
        new FailureLog(deps.platform, (...line) => this.state.apart(() => log(...line))).listener,
      );
    this.#deps = deps;
    this.#platform = deps.platform;
    this.state = new WorkerState(deps.budget);
  }

  /**
   * Opens queues and checks each against what the broker can do. Nothing is claimed before `start`.
   *
   * @param known A queue that is open already.
   * @throws whatever opening or checking throws.
   */
  async open(queues: readonly WorkerQueue[], known?: BrokerQueue): Promise<void> {
    const deps = this.#deps;
    const all = await Promise.all(queues.map((queue) => prepareQueue(deps, queue, known)));
    for (const [index, opened] of all.entries()) {
      const consumer = this.#consumerOf(deps, queues[index] as WorkerQueue, opened);
      this.brokerQueues.push(opened.queue);
      this.#consumers.push(consumer);
    }
    this.#inTurn = this.#consumers;
  }

  /** Polls queues now, also those that a drain has found empty. Call only after `start`. */
  poll(names: readonly string[]): void {
    for (const name of names) this.state.pollAgain(name);
    this.#pass();
  }

  /** Begins to consume. Resolves when the broker has been asked to report new work. */
  async start(): Promise<void> {
    // Lets a producer warn if it enqueues the id of a job that is running here.
    this.#removeRunner = addRunner(this);
    for (const { handOver } of this.#consumers) handOver?.start();
    this.#pass();
    await Promise.all(this.#watches.map((watch) => watch.start()));
  }

  get running(): number {
    return this.state.running;
  }

  /** Returns the job with this id if a handler has it now. */
  findRunning(queue: string, jobId: string): Job | undefined {
    const runs = this.state.queues.find(({ name }) => name === queue)?.runs.all() ?? [];
    return runs.flatMap(({ jobs }) => jobs).find(({ id }) => id === jobId);
  }

  /**
   * Waits until the condition holds, or until the time `at`. Returns the milliseconds by which a busy handler
   * made the wait overshoot `at`.
   */
  async until(at: number, condition: () => boolean): Promise<number> {
    const platform = this.#platform;
    const ms = at - platform.now();
    if (ms > 0 && !condition()) {
      await new Promise<void>((resolve) => {
        const finish = () => {
          cancel();
          this.#waiters.delete(check);
          resolve();
        };
        const check = () => {
          if (condition()) finish();
        };
        const cancel = ms === NEVER ? () => {} : platform.setTimer(ms, finish);
        this.#waiters.add(check);
      });
    }
    return Math.max(0, platform.now() - at);
  }

  /** Lets the queues act until all of them wait. Called after every change of the state. */
  readonly #pass = (now?: number): void => {
    if (this.#isClosed || this.#cancelYield !== undefined) return;
    this.#isStale = true;
    // A handler or a listener made the change during a pass. That pass goes on until nothing is stale.
    if (this.#isPassing) return;
    this.#isPassing = true;
    try {
      outsideHandlers(this.#platform, () => this.#performActions(now ?? this.#platform.now()));
    } finally {
      this.#isPassing = false;
    }
    if (this.#waiters.size > 0) for (const check of [...this.#waiters]) check();
  };

  /** Performs what `decide` returns for each queue, then sets the timer for the next pass. */
  #performActions(startedAt: number): void {
    const { state } = this;
    state.blocks.acts(startedAt);
    state.noticeBlock(startedAt);
    let now = startedAt;
    let next = NEVER;
    let hasActed = false;
    while (this.#isStale) {
      this.#isStale = false;
      next = NEVER;
      for (const consumer of this.#inTurn) {
        let action = decide(consumer.state, now);
        while (action.kind !== "wait") {
          if (action.kind === "yield") {
            // The other queues act first next time. Otherwise handlers that compute would hold them up.
            this.#inTurn = [...this.#inTurn.filter((other) => other !== consumer), consumer];
            return this.#yield(now);
          }
          now = consumer.perform(action, now);
          hasActed = true;
          action = decide(consumer.state, now);
        }
        next = Math.min(next, action.until);
      }
    }
    const checkMs = hasActed ? CHECK_MS : this.running > 0 ? IDLE_CHECK_MS : NEVER;
    this.#wakeAt(Math.min(next, now + checkMs));
    state.blocks.waits(this.#firesAt);
  }

  /** Sets the timer. One that fires earlier stays, because a needless pass costs less than a new timer. */
  #wakeAt(at: number): void {
    if (at >= this.#firesAt) return;
    this.#stopTimer();
    this.#firesAt = at;
    this.#cancelTimer = this.#platform.setTimer(Math.max(0, at - this.#platform.now()), () => {
      this.#firesAt = NEVER;
      const now = this.#platform.now();
      // Rounding may make the timer fire a little early. Without this, the loop would set it again and again.
      this.#pass(at - now < ROUNDING_MS ? Math.max(at, now) : now);
    });
  }

  #stopTimer(): void {
    this.#cancelTimer?.();
    this.#firesAt = NEVER;
  }

  /** Lets the event loop send, receive and fire timers, then goes on. */
  #yield(now: number): void {
    const { state } = this;
    state.noticeBlock(now);
    this.#stopTimer();
    this.#cancelYield = this.#platform.setTimer(0, () => {
      this.#cancelYield = undefined;
      const movedTo = this.#platform.now();
      // More handlers may have computed before this timer fired.
      state.blocks.waits(now);
      state.noticeBlock(movedTo);
      state.blocks.hadTurn();
      for (const { claimSize } of state.queues) claimSize.clockMoved(movedTo);
      this.#pass(movedTo);
    });
  }

  // --- the end ---

  /**
   * Claims and starts nothing from now on, even if called from within a handler. Call {@linkcode
   * WorkerLoop.stop} next.
   *
   * @param graceMs How long handlers may go on.
   */
  beginStop(graceMs: number): void {
    if (this.state.phase !== "running") return;
    this.state.phase = graceMs > 0 ? "stopping" : "interrupting";
    for (const consumer of this.#consumers) {
      consumer.hurry();
      consumer.handlers.interruptUncalled();
    }
    this.#pass();
  }

  /**
   * Stops. Jobs that have not started are released. Handlers get `graceMs`, then their aborted signal and
   * `abortWaitMs`. After that the worker no longer waits for them, and an attempt is charged. The last
   * verdicts get `settleWaitMs`, closing gets a second. Never rejects.
   *
   * This only changes the phase and waits. `decide` knows what to release and to send in each phase.
   */
  async stop(reason: WorkerStoppedError, times: StopTimes): Promise<void> {
    const platform = this.#platform;
    let { overAt = NEVER } = times;
    const atMost = (ms: number) => Math.max(0, Math.min(ms, overAt - platform.now()));
    const wait = async (ms: number, condition: () => boolean): Promise<void> => {
      // A handler that computes past the end of a wait does not shorten the next ones.
      overAt += await this.until(platform.now() + atMost(ms), condition);
    };
    const isDone = () => this.running === 0;

    this.beginStop(atMost(times.graceMs));
    await wait(times.graceMs, isDone);
    if (!isDone()) {
      const abortedAt = platform.now();
      this.state.phase = "interrupting";
      for (const { handlers } of this.#consumers) handlers.abortAll(reason);
      // Even with no time left, handlers that end at once get one turn of the event loop.
      await new Promise<void>((resolve) => {
        platform.setTimer(0, resolve);
      });
      // The time spent in abort listeners does not shorten the next waits.
      overAt += platform.now() - abortedAt;
      await wait(times.abortWaitMs, isDone);
      for (const { handlers } of this.#consumers) handlers.leaveAll();
    }
    this.state.phase = "flushing";
    this.#pass();
    await wait(times.settleWaitMs, () => this.state.queues.every((queue) => queue.canClose));
    await settledWithin(platform, atMost(CLOSE_WAIT_MS), this.#close());
  }

  async #close(): Promise<void> {
    this.#isClosed = true;
    this.#removeRunner?.();
    this.#stopTimer();
    this.#cancelYield?.();
    await Promise.all([...this.#consumers, ...this.#watches].map((one) => one.close()));
    // A drain sends its last notes when it has its report.
    if (this.state.isDrain) return;
    for (const recorder of this.recorders) recorder.warnOfRefusedEnds();
    await Promise.all(this.recorders.filter(({ isBehind }) => isBehind).map((one) => one.flush(null)));
  }

  // --- setting up the queues ---

  #consumerOf(
    deps: WorkerLoopDeps,
    workerQueue: WorkerQueue,
    { queue, takeSchedule, keeper }: OpenedQueue,
  ): QueueConsumer {
    const { broker, platform, events, queues, maxHeldBytes, refused, budget } = deps;
    const { handler, options } = workerQueue;
    const waits = supports(broker, "waits");
    const state = new QueueState(this.state, {
      name: queue.name,
      options,
      limits: queue.limits,
      claimSize: new deps.claimSize(options, platform.clockStopsDuringCpu, budget?.readMemo(queue)),
      // A claim that waits at the broker would delay the verdicts that are sent with it.
      exchanges: supports(broker, "exchange") && !waits,
      waits,
      abandons: offers(queue, "abandon"),
      fenced: supports(broker, "fenced"),
      saves: supports(broker, "save"),
      maxBytes: Math.ceil(maxHeldBytes / queues.length),
    });
    state.schedules = keeper;
    const queueEvents = new QueueEvents(queue.name, events);
    this.queueEvents.push(queueEvents);
    const consumerDeps: QueueConsumerDeps = {
      platform,
      broker: broker.name,
      queue,
      state,
      callback: handler.callback,
      around: deps.around,
      takeSchedule,
      context: contextOf(deps, workerQueue, queue, state, queueEvents, () => consumer, this.#pass),
      events: queueEvents,
      recorder: this.#recorderOf(queue, state, queueEvents),
      leasePrefix: deps.leasePrefix ?? "",
      changed: this.#pass,
      refused,
    };
    const consumer: QueueConsumer = new QueueConsumer(consumerDeps);
    // Claims that wait at the broker bring new jobs themselves.
    if (deps.watch && supports(broker, "wake") && !waits)
      this.#watches.push(new deps.watch(consumer, consumerDeps));
    if (deps.handOver && broker.together && state.can.exchanges)
      consumer.handOver = new deps.handOver(broker, consumer, consumerDeps);
    return consumer;
  }

  #recorderOf(queue: BrokerQueue, state: QueueState, events: QueueEvents): HistoryRecorder | undefined {
    const { broker, platform, history, log } = this.#deps;
    if (!history || !state.can.exchanges || !hasHistory(broker, queue)) return undefined;
    this.#writer ??= this.#deps.writer ?? newWriter(platform);
    const recorder = new HistoryRecorder({ platform, queue, state, events, log, writer: this.#writer });
    this.recorders.push(recorder);
    return recorder;
  }
}
