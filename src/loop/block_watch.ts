/**
 * Notices when handlers block the event loop. Then no request leaves, no reply is read and no timer fires.
 *
 * The worker's loop says by when the event loop should have its next tick. If that time has passed when the
 * loop next looks at the clock, the event loop was blocked.
 *
 * @module
 */

/** How long the loop may act before the event loop gets a tick, in milliseconds. */
export const MAX_TICK_MS = 20;
/** How late a timer may fire, in milliseconds. */
const TIMER_SLACK_MS = 10;

export class EventLoopWatch {
  /** By when the event loop should have had a tick. */
  #yieldBy = Number.POSITIVE_INFINITY;
  /** True after a block, until the event loop has had a tick. */
  #isBlocked = false;

  /** The loop acts from now on. */
  noteBusy(now: number): void {
    // An earlier time stays: it shows whether a handler blocked the event loop before the loop was called.
    this.#yieldBy = Math.min(this.#yieldBy, now + MAX_TICK_MS);
  }

  /** The loop waits for a timer that fires at this time. */
  noteSleep(until: number): void {
    this.#yieldBy = until + TIMER_SLACK_MS;
    this.#isBlocked = false;
  }

  /** The event loop has had its tick. */
  noteYield(): void {
    this.noteSleep(Number.POSITIVE_INFINITY);
  }

  /** True if the event loop needs a tick before the loop goes on. */
  mustYield(now: number): boolean {
    return this.#isBlocked || now >= this.#yieldBy;
  }

  /** Returns how long the event loop was blocked, in milliseconds. Each block is returned once. */
  takeBlockedMs(now: number): number | undefined {
    if (this.#isBlocked || now < this.#yieldBy) return undefined;
    this.#isBlocked = true;
    return now - this.#yieldBy;
  }
}
