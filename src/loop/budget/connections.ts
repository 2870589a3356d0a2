/**
 * Shares the few connections of a host among the queues of a drain.
 *
 * **A job starts only if a connection is free for it, and the queue with the fewest goes first.** Jobs that
 * make no request, or make it late, need none to start (connection_use.ts). If a request finds no connection
 * all the same, it waits in a line with the same order, and its timeout waits too (util/wait_clock.ts).
 *
 * A queue of quick calls has no connection between its jobs. Slow calls leave the last one to such a queue,
 * or each of its jobs would have to wait for one of them.
 *
 * @module
 */
import type { CancelTimer, Platform } from "../../platform.ts";
import type { WaitClock } from "../../util/wait_clock.ts";
import { TARGET_MS } from "../prefetch.ts";
import type { QueueState } from "../queue_state.ts";
import type { HandlerCall } from "../records.ts";
import { NEVER } from "../times.ts";
import { ConnectionUse } from "./connection_use.ts";

/** Slow calls leave a connection to a queue for this long after it was active, in milliseconds. */
const KEPT_MS = 2_000;

/** A request that needs a connection. */
export interface HandlerRequest {
  /** Undefined if the request is not a job's, as one of `onError`. */
  readonly from: { readonly queue: string; readonly call: HandlerCall } | undefined;
  readonly clock: WaitClock | undefined;
  readonly signal: AbortSignal | undefined;
  /** Aborts `signal`. Set if the request may outlast a timeout. */
  readonly controller: AbortController | undefined;
  /** True to go before the other requests of its queue. */
  readonly isUrgent: boolean;
  /** Called if the request has to wait. */
  readonly beforeWait: () => void;
}

interface Waiter {
  readonly use: ConnectionUse | undefined;
  readonly leave: () => void;
}

export class Connections {
  /** Called when a job may start that could not before. */
  onFreed: (() => void) | undefined;
  readonly #platform: Platform;
  readonly #limit: number;
  /** The queue that last started a job is the last. Empty if the host has no limit. */
  readonly #uses = new Map<string, ConnectionUse>();
  readonly #inFlight = new Set<HandlerRequest>();
  readonly #line: Waiter[] = [];
  #free: number;
  #cancelTimer: CancelTimer | undefined;

  constructor(platform: Platform) {
    this.#platform = platform;
    // One connection stays free for the broker, so that leases can be renewed.
    this.#free = this.#limit = Math.max(1, platform.limits.connections - 1);
  }

  add(queue: QueueState, requestsPerJob: number | undefined): void {
    if (this.#limit !== NEVER) this.#uses.set(queue.name, new ConnectionUse(queue, requestsPerJob));
  }

  useOf({ name }: QueueState): ConnectionUse | undefined {
    return this.#uses.get(name);
  }

  // --- starts ---

  started(queue: QueueState, call: HandlerCall): void {
    const use = this.useOf(queue);
    if (use === undefined) return;
    use.started(call);
    this.#uses.delete(queue.name);
    this.#uses.set(queue.name, use);
  }

  /** Returns how many more calls of a queue may start now. */
  room(queue: QueueState, now: number): number {
    const own = this.useOf(queue);
    if (own === undefined || own.fetches === false) return NEVER;
    const taken = own.taken(now);
    let [left, ahead] = [this.#free + own.open, 0];
    let hasWaitedLonger = true;
    for (const other of this.#uses.values()) {
      if (other === own) {
        hasWaitedLonger = false;
        continue;
      }
      const theirs = other.taken(now);
      left -= theirs - other.open;
      if ((theirs === taken ? hasWaitedLonger : theirs < taken) && other.wantsOne(now)) ahead += 1;
    }
    const forOthers = ahead || (taken > 0 && this.#owesLast(own, now) ? 1 : 0);
    // Jobs under a rate have had their turn before their claim. In other queues, a first job has to show
    // whether they need connections at all.
    const skipsTurn = own.hasRate ? taken > 0 && left > 0 : own.fetches === undefined;
    return own.room(Math.max(skipsTurn || queue.worker.running === 0 ? 1 : 0, left - forOthers), now);
  }

  /** Returns when a waiting queue may get a connection that another has not used after all. */
  recheckAt(queue: QueueState, now: number): number {
    if (!this.useOf(queue)?.wantsOne(now)) return NEVER;
    const ends = [...this.#uses.values()].flatMap(({ activeAt }) => [
      activeAt + TARGET_MS,
      activeAt + KEPT_MS,
    ]);
    return Math.min(...ends.filter((at) => at > now));
  }

  /** True if a queue of slow calls has to leave the last connection to one that is between its jobs. */
  #owesLast(own: ConnectionUse, now: number): boolean {
    return (
      own.isSlow &&
      this.#someOther(
        own,
        (other) => other.fetches === true && now < other.activeAt + KEPT_MS && other.taken(now) === 0,
      )
    );
  }

  #someOther(own: ConnectionUse | undefined, test: (other: ConnectionUse) => boolean): boolean {
    for (const other of this.#uses.values()) if (other !== own && test(other)) return true;
    return false;
  }

  // --- requests ---

  /** Calls `send` with a connection. Rejects with the signal's reason if it is aborted before that. */
  async run<T>(request: HandlerRequest, send: () => Promise<T>): Promise<T> {
    const { from } = request;
    const use = from && this.#uses.get(from.queue);
    let connectedAt: number | undefined;
    if (from) use?.requested(from.call, this.#platform.now());
    this.#inFlight.add(request);
    try {
      if (this.#mayTake(use)) this.#take(use);
      else await this.#turn(request, use);
      connectedAt = this.#platform.now();
      this.reclaim();
      return await send();
    } finally {
      this.#inFlight.delete(request);
      const now = this.#platform.now();
      if (connectedAt !== undefined) {
        this.#free += 1;
        if (use) use.open -= 1;
        if (from) use?.answered(from.call, now - connectedAt, now);
      }
      this.#serveLine();
      if (this.#someOther(undefined, (other) => other.wantsOne(now))) this.onFreed?.();
    }
  }

  /** If connections are scarce, aborts the requests of calls and steps that have timed out. */
  reclaim(): void {
    if (this.#free > 1) return;
    for (const { clock, controller } of this.#inFlight) if (clock?.timeout) controller?.abort(clock.timeout);
  }

  /** False if no connection is free, or if the last one is for a job that is about to start. */
  #mayTake(own: ConnectionUse | undefined): boolean {
    if (this.#free !== 1 || this.#limit === 1 || own === undefined) return this.#free > 0;
    const now = this.#platform.now();
    const goesFirst = (other: ConnectionUse): boolean =>
      own.open > 0
        ? other.taken(now) > 0 || other.wantsOne(now)
        : other.hasRate && !own.hasRate && other.taken(now) > 0;
    if (own.open > 0 && this.#owesLast(own, now)) return false;
    return !this.#someOther(own, (other) => other.open === 0 && goesFirst(other));
  }

  #take(use: ConnectionUse | undefined): void {
    this.#free -= 1;
    if (use) use.open += 1;
  }

  /** Resolves when the request has got a connection. */
  #turn({ signal, isUrgent, beforeWait }: HandlerRequest, use: ConnectionUse | undefined): Promise<void> {
    signal?.throwIfAborted();
    beforeWait();
    return new Promise((resolve, reject) => {
      const leave = (): void => {
        this.#line.splice(this.#line.indexOf(waiter), 1);
        signal?.removeEventListener("abort", leave);
        if (use) use.waiting -= 1;
        if (signal?.aborted) reject(signal.reason);
        else resolve(this.#take(use));
      };
      const waiter: Waiter = { use, leave };
      if (isUrgent) this.#line.unshift(waiter);
      else this.#line.push(waiter);
      if (use) use.waiting += 1;
      signal?.addEventListener("abort", leave);
      this.#serveLine();
    });
  }

  readonly #serveLine = (): void => {
    this.#cancelTimer?.();
    while (this.#free > 0 && this.#line.length > 0) {
      const next = this.#line.reduce((first, one) => (rankOf(one) < rankOf(first) ? one : first));
      if (!this.#mayTake(next.use)) {
        // The job for which the connection is kept may never use it.
        this.#cancelTimer = this.#platform.setTimer(TARGET_MS, this.#serveLine);
        return;
      }
      next.leave();
    }
  };
}

/** Among equals, a queue with a rate goes first. Its delayed requests would leave in a burst with later ones. */
function rankOf({ use }: Waiter): number {
  return 2 * (use?.open ?? 0) - (use?.hasRate ? 1 : 0);
}
