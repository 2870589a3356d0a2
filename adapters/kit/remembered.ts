/** The least time for which an adapter remembers the id of an enqueue, in milliseconds. */
export const REMEMBER_REQUEST_MS = 60_000;

/** The least time for which an adapter remembers the id of an ended lease, in milliseconds. */
export const REMEMBER_LEASE_MS = 60_000;

/** How long a counter of `FollowUp.group` lasts, in milliseconds. Ten years outlast its jobs. */
export const REMEMBER_GROUP_MS = 3_650 * 24 * 3_600_000;

/** The least time for which an adapter remembers a batch of moved jobs, in milliseconds. */
export const REMEMBER_BATCH_MS = 30 * 24 * 3_600_000;

/**
 * A map that forgets its entries. Each lives for at least `keepMs`, and for less than three times as long. It
 * needs no timer, because it drops a whole generation of entries at a time.
 */
export class Remembered<V> {
  #keepMs: number;
  #young = new Map<string, V>();
  #old = new Map<string, V>();
  #turnedAt: number | undefined;

  constructor(keepMs: number) {
    this.#keepMs = keepMs;
  }

  /** Keeps entries for at least `keepMs` from now on, if that is longer than before. */
  keepFor(keepMs: number): void {
    this.#keepMs = Math.max(this.#keepMs, keepMs);
  }

  get(key: string, now: number): V | undefined {
    // Looking up a text costs more than this.
    if (this.#young.size === 0 && this.#old.size === 0) return undefined;
    this.#rotate(now);
    return this.#young.get(key) ?? this.#old.get(key);
  }

  set(key: string, value: V, now: number): void {
    this.#rotate(now);
    this.#young.set(key, value);
  }

  delete(key: string): void {
    this.#young.delete(key);
    this.#old.delete(key);
  }

  #rotate(now: number): void {
    if (this.#turnedAt === undefined) this.#turnedAt = now;
    const ageMs = now - this.#turnedAt;
    if (ageMs < this.#keepMs) return;
    this.#old = ageMs < 2 * this.#keepMs ? this.#young : new Map();
    this.#young = new Map();
    this.#turnedAt = now;
  }
}
