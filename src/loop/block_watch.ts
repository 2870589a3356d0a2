/**
 * Notices when handlers block the event loop. Then no request leaves, no reply is read and no timer fires.
 *
 * The worker's loop says by when the event loop should have its next turn. If that time has passed when the
 * loop next looks at the clock, the event loop was blocked.
 *
 * @module
 */

/** How long the loop may act before the event loop gets a turn, in milliseconds. */
export const LONGEST_TURN_MS = 20;
/** How late a timer may fire, in milliseconds. */
const LATE_MS = 10;

export class BlockWatch {
  /** By when the event loop should have had a turn. */
  #turnBy = Number.POSITIVE_INFINITY;
  /** True after a block, until the event loop has had a turn. */
  #isBlocked = false;

  /** The loop acts from now on. */
  acts(now: number): void {
    // An earlier time stays: it shows whether a handler blocked the event loop before the loop was called.
    this.#turnBy = Math.min(this.#turnBy, now + LONGEST_TURN_MS);
  }

  /** The loop waits for a timer that fires at this time. */
  waits(until: number): void {
    this.#turnBy = until + LATE_MS;
    this.#isBlocked = false;
  }

  /** The event loop has had its turn. */
  hadTurn(): void {
    this.waits(Number.POSITIVE_INFINITY);
  }

  /** True if the event loop needs a turn before the loop goes on. */
  needsTurn(now: number): boolean {
    return this.#isBlocked || now >= this.#turnBy;
  }

  /** Returns how long the event loop was blocked, in milliseconds. Each block is returned once. */
  notice(now: number): number | undefined {
    if (this.#isBlocked || now < this.#turnBy) return undefined;
    this.#isBlocked = true;
    return now - this.#turnBy;
  }
}
