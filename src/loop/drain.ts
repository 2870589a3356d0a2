/**
 * Runs the loop as a drain, and ends it.
 *
 * Each queue stops taking jobs by itself, in decide.ts: when it is empty and the drain holds and awaits no
 * job, or when the budget has no room for another. The drain ends once all queues have stopped and are idle.
 * It ends earlier if the time for handlers is over, or its signal is aborted. If the broker keeps failing
 * (outage.ts), it takes no more jobs, and its handlers go on while their leases last. In each case,
 * `Loop.stop` then aborts what still runs and sends the last verdicts, within the budget's reserve.
 *
 * @module
 */

import type { Broker } from "../broker.ts";
import { OutOfBudgetError, WorkerStoppedError } from "../errors.ts";
import type { Platform } from "../platform.ts";
import { DrainBudget } from "./budget/budget.ts";
import type { DrainLimits, Spent } from "./budget/planning.ts";
import type { LoopEvent } from "./events.ts";
import type { Loop, StopTimeouts } from "./loop.ts";
import { Outage } from "./outage.ts";
import type { QueueState } from "./queue_state.ts";
import { RateChecks } from "./rate_checks.ts";
import { NEVER } from "./times.ts";
import type { BudgetView } from "./views.ts";

/** Work of a drain beyond its open queues, such as queues that wait to be opened. */
interface OtherWork {
  /** True if none is in flight or planned. */
  readonly isDone: boolean;
  /** When to call `advance`, on the platform's clock. */
  readonly dueAt: number;
  advance(): void;
  /** Called when all is done. Returns until when jobs may still come, or undefined to end the drain. */
  keepAliveUntil(): number | undefined;
}

const NO_WORK: OtherWork = { isDone: true, dueAt: NEVER, advance() {}, keepAliveUntil: () => undefined };

interface DrainPlan {
  /** The longest times for a stop. The budget may shorten them. */
  readonly times: StopTimeouts;
  readonly other?: OtherWork;
  /** Ends the drain early and gracefully. */
  readonly signal?: AbortSignal | undefined;
  /** Called when the signal is aborted, with the milliseconds that running handlers get. */
  readonly onAbort?: (graceMs: number) => void;
  /** Called when the loop has started. */
  readonly onStart?: () => void;
}

export interface PreparedDrain {
  readonly budget: BudgetView;
  /** Returns the drain of the loop that was given this budget. */
  readonly createDrain: (loop: Loop) => Readonly<Drain>;
}

/** Starts a drain's budget. Its time runs from now on. */
export function prepareDrain(
  platform: Platform,
  broker: Broker,
  limits: DrainLimits,
  spent?: Spent,
): PreparedDrain {
  const budget = new DrainBudget(platform, broker, limits, spent);
  return { budget, createDrain: (loop) => new Drain(loop, budget, platform) };
}

class Drain {
  /** The broker's error, if that has ended the drain. */
  failure: Error | undefined;
  readonly #rateChecks: RateChecks;
  readonly #loop: Loop;
  readonly #budget: DrainBudget;
  readonly #platform: Platform;
  readonly #outage: Outage;

  constructor(loop: Loop, budget: DrainBudget, platform: Platform) {
    this.#loop = loop;
    this.#budget = budget;
    this.#platform = platform;
    this.#rateChecks = new RateChecks(loop, budget);
    this.#outage = new Outage(budget.queues);
    budget.connections.onFreed = loop.changed;
  }

  /** Call with the events of all queues. */
  readonly noteEvent = (event: LoopEvent): void => {
    if (event.type === "claimed") this.#outage.noteReply(event.got > 0);
    if (event.type === "refused") this.failure ??= event.error;
    if (event.type !== "brokerError") return;
    if (this.#platform.requestMeter?.isLimitError(event.error))
      return this.#budget.requests.noteLimitHit(true);
    if (event.retryInMs === undefined) return;
    this.#budget.noteError();
    if (this.#outage.noteFailure(event.error, this.#platform.now()) && !this.#loop.state.mustOutlastOutage)
      this.failure ??= event.error;
  };

  /** Lets the drain last until this time, if that is later than its end. */
  extendTo(at: number): void {
    const { time, queues } = this.#budget;
    if (this.#loop.state.phase !== "running") return;
    time.extendTo(at);
    for (const queue of queues) if (queue.stoppedTaking === "time") queue.stoppedTaking = undefined;
  }

  /** Runs the loop until the drain is over. Returns true if the deadline interrupted its work. */
  async run({ times, other = NO_WORK, signal, onAbort, onStart }: DrainPlan): Promise<boolean> {
    const [loop, budget, platform] = [this.#loop, this.#budget, this.#platform];
    const graceMs = (): number =>
      Math.max(0, Math.min(times.graceMs, budget.time.workEndsAt - platform.now()));
    // Stops synchronously, so that no other handler starts after one has aborted the signal.
    const beginStop = (): void => {
      onAbort?.(graceMs());
      loop.beginStop(graceMs());
    };
    const isCutOff = (): boolean => this.failure !== undefined || signal?.aborted === true;
    const isOver = (): boolean => isCutOff() || (budget.queues.every(isDrained) && other.isDone);
    signal?.addEventListener("abort", beginStop);
    try {
      if (signal?.aborted !== true) await loop.start();
      onStart?.();
      let lateMs = await this.#untilWorkEnds(other, isOver);
      while (!isCutOff() && platform.now() < budget.time.workEndsAt) {
        const until = other.keepAliveUntil();
        if (until === undefined) break;
        await loop.waitUntil(Math.min(until, budget.time.workEndsAt), () => isCutOff() || !isOver());
        lateMs = await this.#untilWorkEnds(other, isOver);
      }
      const isOutOfTime = this.failure === undefined ? !isOver() : await this.#letHandlersFinish(signal);
      // Handlers get half of the reserve to react to their signal. The other half is for the last verdicts. A
      // drain without a time limit has no reserve.
      const abortWaitMs = budget.time.overAt === NEVER ? NEVER : budget.time.reserveMs / 2;
      await loop.stop(
        isOutOfTime ? new OutOfBudgetError("time") : new WorkerStoppedError("the drain is over"),
        {
          graceMs: signal?.aborted ? graceMs() : 0,
          abortWaitMs: Math.min(times.abortWaitMs, abortWaitMs),
          settleWaitMs: times.settleWaitMs,
          overAt: budget.time.overAt + lateMs,
        },
      );
      if (!signal?.aborted) this.failure ??= this.#outage.error;
      return isOutOfTime;
    } finally {
      signal?.removeEventListener("abort", beginStop);
      budget.requests.areVerdictsSent = true;
      budget.connections.close();
    }
  }

  /** Takes no more jobs, and waits for the handlers whose leases last. Returns true if the time ends first. */
  async #letHandlersFinish(signal: AbortSignal | undefined): Promise<boolean> {
    const loop = this.#loop;
    const isDone = (): boolean => signal?.aborted === true || !this.#budget.queues.some(isRunningLeasedJob);
    loop.beginStop(NEVER);
    await loop.waitUntil(this.#budget.time.workEndsAt, isDone);
    return !isDone();
  }

  /**
   * Waits until the drain is over or its handlers' deadline has come. That deadline moves with the broker's
   * latency. Returns the milliseconds by which a busy handler made the drain miss it.
   */
  async #untilWorkEnds(other: OtherWork, isOver: () => boolean): Promise<number> {
    const [loop, budget, platform] = [this.#loop, this.#budget, this.#platform];
    const rates = this.#rateChecks;
    for (;;) {
      const { workEndsAt } = budget.time;
      const { dueAt } = other;
      await loop.waitUntil(
        Math.min(workEndsAt, dueAt),
        () => isOver() || other.dueAt !== dueAt || rates.areDue || budget.time.workEndsAt !== workEndsAt,
      );
      const lateMs = Math.max(0, platform.now() - workEndsAt);
      if (isOver() || platform.now() >= budget.time.workEndsAt) return lateMs;
      other.advance();
      rates.askBroker();
    }
  }
}

function isDrained(queue: QueueState): boolean {
  return queue.stoppedTaking !== undefined && queue.holdsNoLease;
}

function isRunningLeasedJob({ calls }: QueueState): boolean {
  return calls.find(({ held }) => held.some(({ isOver }) => !isOver)) !== undefined;
}
