import { elapse } from "./busy_wait.ts";

/** A connection's verbs pause once they have taken this long together, in milliseconds. */
const MAX_BUSY_MS = 50;
/** The consume loop yields by itself, and its leases count on prompt replies. */
const LOOP_VERBS: ReadonlySet<string> = new Set(["claim", "settle", "renew", "exchange", "abandon"]);

/**
 * Lets the event loop run between verbs. SQLite's calls are synchronous, so a loop that awaits only them
 * would keep timers and signals waiting. A worker in the same process could not renew its leases.
 */
export class Pauses {
  #busyMs = 0;
  #pause: Promise<void> | undefined;

  /** Call when a verb has taken this long. Returns a promise if its caller has to wait for the result. */
  after(verb: string, tookMs: number): Promise<void> | undefined {
    if (LOOP_VERBS.has(verb)) return undefined;
    this.#busyMs += Math.max(0, tookMs);
    if (this.#busyMs < MAX_BUSY_MS) return undefined;
    this.#pause ??= elapse(0).then(() => {
      this.#busyMs = 0;
      this.#pause = undefined;
    });
    return this.#pause;
  }
}
