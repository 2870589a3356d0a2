/**
 * Runs the loop as a drain, and ends it.
 *
 * Each queue stops taking jobs by itself, in decide.ts: when it is empty and the drain holds and awaits no
 * job, or when the budget has no room for another. The drain ends once all queues have stopped and are idle.
 * It ends earlier if the time for handlers is over, its signal is aborted, or the broker keeps failing. In
 * each case, `Loop.stop` then aborts what still runs and sends the last verdicts, within the budget's
 * reserve.
 *
 * @module
 */
import type { BrokerQueue } from "../broker.ts";
import { OutOfBudgetError, WorkerStoppedError } from "../errors.ts";
import type { Platform } from "../platform.ts";
import type { DrainBudget } from "./budget/budget.ts";
import type { LoopEvent } from "./events.ts";
import type { Loop, StopTimes } from "./loop.ts";
import { gapMsOf, isLimitInDoubt, mayHaveKeyRate } from "./polling.ts";
import { NEVER, type QueueState } from "./state.ts";

/** A drain gives up after this many failures since its last answered claim. Renewals do not count. */
const MAX_FAILURES = 6;

/** Work of a drain beyond its open queues, such as queues that wait for their turn. */
interface OtherWork {
  /** True if none is in flight or planned. */
  readonly isDone: boolean;
  /** When to call `advance`, on the platform's clock. */
  readonly dueAt: number;
  advance(): void;
  /** Called when all is done. Returns until when jobs may still come, or undefined to end the drain. */
  staysUntil(): number | undefined;
}

const NO_OTHER_WORK: OtherWork = { isDone: true, dueAt: NEVER, advance() {}, staysUntil: () => undefined };

interface DrainPlan {
  /** The longest times for a stop. The budget may shorten them. */
  readonly times: StopTimes;
  readonly other?: OtherWork;
  /** Ends the drain early and gracefully. */
  readonly signal?: AbortSignal | undefined;
  /** Called when the signal is aborted, with the milliseconds that running handlers get. */
  readonly onAbort?: (graceMs: number) => void;
  /** Called when the loop has started. */
  readonly onStart?: () => void;
}

export class Drain {
  /** The broker's error, if that has ended the drain. */
  failure: Error | undefined;
  readonly #askedForKeyRates = new Set<QueueState>();
  readonly #loop: Loop;
  readonly #budget: DrainBudget;
  readonly #platform: Platform;
  #failures = 0;

  constructor(loop: Loop, budget: DrainBudget, platform: Platform) {
    this.#loop = loop;
    this.#budget = budget;
    this.#platform = platform;
  }

  /** Call with the events of all queues. */
  readonly hear = (event: LoopEvent): void => {
    if (event.type === "claimed") this.#failures = 0;
    if (event.type === "refused") this.failure ??= event.error;
    if (event.type !== "brokerError") return;
    if (this.#platform.requestMeter?.isLimitError(event.error)) return this.#budget.hitRequestLimit(true);
    if (event.retryInMs === undefined) return;
    this.#failures += 1;
    if (this.#failures >= MAX_FAILURES) this.failure ??= event.error;
  };

  /** Lets the drain last until this time, if that is later than its end. */
  extendTo(at: number): void {
    const { phase, queues } = this.#loop.state;
    if (phase !== "running") return;
    this.#budget.extendTo(at);
    for (const queue of queues) if (queue.stoppedTaking === "time") queue.stoppedTaking = undefined;
  }

  /** Runs the loop until the drain is over. Returns true if the deadline interrupted its work. */
  async run({ times, other = NO_OTHER_WORK, signal, onAbort, onStart }: DrainPlan): Promise<boolean> {
    const [loop, budget, platform] = [this.#loop, this.#budget, this.#platform];
    const graceMs = (): number => Math.max(0, Math.min(times.graceMs, budget.workEndsAt - platform.now()));
    // Stops synchronously, so that no other handler starts after one has aborted the signal.
    const beginStop = (): void => {
      onAbort?.(graceMs());
      loop.beginStop(graceMs());
    };
    const isCutOff = (): boolean => this.failure !== undefined || signal?.aborted === true;
    const isOver = (): boolean => isCutOff() || (loop.state.queues.every(isDrained) && other.isDone);
    signal?.addEventListener("abort", beginStop);
    try {
      if (signal?.aborted !== true) await loop.start();
      onStart?.();
      let lateMs = await this.#untilWorkEnds(other, isOver);
      while (!isCutOff() && platform.now() < budget.workEndsAt) {
        const until = other.staysUntil();
        if (until === undefined) break;
        await loop.until(Math.min(until, budget.workEndsAt), () => isCutOff() || !isOver());
        lateMs = await this.#untilWorkEnds(other, isOver);
      }
      const isOutOfTime = !isOver();
      // Handlers get half of the reserve to react to their signal. The other half is for the last verdicts. A
      // drain without a time limit has no reserve.
      const abortWaitMs = budget.overAt === NEVER ? NEVER : budget.reserve.ms / 2;
      await loop.stop(
        isOutOfTime ? new OutOfBudgetError("time") : new WorkerStoppedError("the drain is over"),
        {
          graceMs: signal?.aborted ? graceMs() : 0,
          abortWaitMs: Math.min(times.abortWaitMs, abortWaitMs),
          settleWaitMs: times.settleWaitMs,
          overAt: budget.overAt + lateMs,
        },
      );
      return isOutOfTime;
    } finally {
      signal?.removeEventListener("abort", beginStop);
      budget.isSettled = true;
    }
  }

  /**
   * Waits until the drain is over or its handlers' deadline has come. That deadline moves with the broker's
   * latency. Returns the milliseconds by which a busy handler made the drain miss it.
   */
  async #untilWorkEnds(other: OtherWork, isOver: () => boolean): Promise<number> {
    const [loop, budget, platform] = [this.#loop, this.#budget, this.#platform];
    const { queues } = loop.state;
    for (;;) {
      const { workEndsAt } = budget;
      const { dueAt } = other;
      await loop.until(
        Math.min(workEndsAt, dueAt),
        () =>
          isOver() ||
          other.dueAt !== dueAt ||
          queues.some(isLimitInDoubt) ||
          queues.some(this.#needsKeyRates) ||
          budget.workEndsAt !== workEndsAt,
      );
      const lateMs = Math.max(0, platform.now() - workEndsAt);
      if (isOver() || platform.now() >= budget.workEndsAt) return lateMs;
      other.advance();
      for (const queue of queues.filter(isLimitInDoubt)) void this.#checkBacklog(queue);
      for (const queue of queues.filter(this.#needsKeyRates)) void this.#readKeyRates(queue);
    }
  }

  /** True if the drain may be waiting for the rate of a single key, and has not asked yet. */
  readonly #needsKeyRates = (queue: QueueState): boolean =>
    queue.foundEmpty &&
    queue.takesJobs &&
    queue.holdsNoLease &&
    mayHaveKeyRate(queue) &&
    !this.#askedForKeyRates.has(queue) &&
    this.#budget.waitsFor(queue) &&
    (queue.hadKeys || !this.#budget.waitsForDelay(queue.limits.leaseMs, queue.dueInMs));

  /** Never rejects. Without a reply, the jobs are left to the next drain. */
  async #readKeyRates(queue: QueueState): Promise<void> {
    this.#askedForKeyRates.add(queue);
    const limits = await this.#toAsk(queue)
      ?.limitedKeys?.()
      .catch(() => []);
    queue.keyGapMs = Math.max(0, ...(limits ?? []).map(gapMsOf));
    this.#loop.changed();
  }

  /** Returns the broker's queue, if the budget has room for a question. */
  #toAsk(queue: QueueState): BrokerQueue | undefined {
    const budget = this.#budget;
    // The broker may need a second request to load its script.
    if (!budget.hasRequests(budget.isRemote ? 2 + budget.reserve.requests : 0)) return undefined;
    return this.#loop.brokerQueues.find(({ name }) => name === queue.name);
  }

  /** Asks the broker whether a queue that seems empty has jobs behind its rate limit. Never rejects. */
  async #checkBacklog(queue: QueueState): Promise<void> {
    queue.hasBacklog = true;
    try {
      const sizes = await this.#toAsk(queue)?.sizes?.();
      queue.hasBacklog = sizes?.ready !== 0;
    } catch {
      // Assume a backlog. A needless wait does less harm than leaving jobs behind.
    }
    this.#loop.changed();
  }
}

function isDrained(queue: QueueState): boolean {
  return queue.stoppedTaking !== undefined && queue.isIdle;
}
