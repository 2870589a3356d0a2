/**
 * Estimates the server's clock, which decides when a delayed job is due. A worker's own clock is never sent.
 *
 * A stream's description or a stored message has the server's time, so the difference is known within the
 * round trip. Each use takes the limit that makes a job late rather than early.
 *
 * @module
 */

/** How long an estimate is valid, in milliseconds. Clocks drift. */
const GOOD_FOR_MS = 60_000;

export class ServerClock {
  /** The lowest and the highest possible difference, server time minus ours. */
  #least = 0;
  #most = 0;
  #readAt = Number.NEGATIVE_INFINITY;

  /** True if there is no estimate yet. */
  get isUnread(): boolean {
    return this.#readAt === Number.NEGATIVE_INFINITY;
  }

  /** True if a new estimate is needed. */
  isStale(now: number): boolean {
    return now - this.#readAt > GOOD_FOR_MS;
  }

  /**
   * Call when the server had the time `storedAt`, in Unix milliseconds, between `from` and `to`
   * on our clock. A valid estimate stays if it agrees with that and is more exact.
   */
  read(from: number, to: number, storedAt: number): void {
    const agrees = storedAt - to <= this.#most && this.#least <= storedAt + 1 - from;
    if (agrees && !this.isStale(to) && this.#most - this.#least < to + 1 - from) return;
    // The server's time is rounded down to whole milliseconds.
    this.#most = storedAt + 1 - from;
    this.#least = storedAt - to;
    this.#readAt = to;
  }

  /** Returns the earliest possible server time. */
  earliest(now: number): number {
    return Math.floor(now + this.#least);
  }

  /** Returns the latest possible server time. */
  latest(now: number): number {
    return Math.ceil(now + this.#most);
  }

  /** Returns when the server has certainly reached a time, on our clock. */
  surelyAt(serverTime: number): number {
    return serverTime - this.#least;
  }
}
