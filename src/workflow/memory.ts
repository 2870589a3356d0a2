/**
 * Limits the journals that one process or isolate holds, over all its queues, drains and Durable Objects. A
 * journal counts with its whole size, because its function may keep every value.
 *
 * Large journals share a number of bytes. One more may run beside them at any size, so some run can always
 * end. So may one run that has to stop. Runs poll for room, because on Workers an invocation must not
 * act for another.
 *
 * @module
 */

/** A smaller journal is not counted, and never waits. `concurrency` limits those. */
export const SMALL_BYTES = 250_000;
const SHARED_BYTES = 32_000_000;
/** A host can end an invocation without notice. Its shares then expire after this many milliseconds. */
const EXPIRY_MS = 30_000;
export const MEMORY_POLL_MS = 100;

/** A place beside the shared bytes, for one run at a time. */
type Lane = "overflow" | "stop";

/** In the order in which their journals became large. */
const shares = new Set<MemoryShare>();

/** The memory of one delivery. Times are Unix milliseconds. */
export class MemoryShare {
  #bytes = 0;
  #seenAt = 0;
  #lane: Lane | undefined;
  #awaited: Lane | undefined;

  /** True if `take` was refused since the last `update`. */
  get isWaiting(): boolean {
    return this.#awaited !== undefined;
  }

  /** Notes the size of the loaded journal. Call often enough that the share does not expire. */
  update(bytes: number, now: number): void {
    this.#bytes = bytes;
    this.#seenAt = now;
    this.#awaited = undefined;
    if (bytes >= SMALL_BYTES) shares.add(this);
    else this.free();
  }

  /** Returns true if the run may load a large journal of this size, or add to it. */
  take(bytes: number, now: number, mustStop: boolean): boolean {
    this.#seenAt = now;
    shares.add(this);
    for (const share of shares) if (Math.abs(now - share.#seenAt) > EXPIRY_MS) share.free();
    const others = [...shares].filter((share) => share !== this);
    const used = others.reduce((sum, share) => sum + (share.#lane ? 0 : share.#bytes), 0);
    this.#awaited = undefined;
    if (used + bytes <= SHARED_BYTES) this.#lane = undefined;
    else if (!this.#lane && !this.#enter(mustStop ? "stop" : "overflow")) return false;
    this.#bytes = bytes;
    return true;
  }

  /** Takes the lane if it is free, and no earlier run waits for it. */
  #enter(lane: Lane): boolean {
    this.#awaited = lane;
    const line = [...shares];
    if (line.some((share) => share.#lane === lane)) return false;
    if (line.find((share) => share.#awaited === lane) !== this) return false;
    [this.#lane, this.#awaited] = [lane, undefined];
    return true;
  }

  free(): void {
    this.#lane = undefined;
    shares.delete(this);
  }
}
