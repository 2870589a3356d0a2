/**
 * Decides when a drain gives up on a broker that keeps failing.
 *
 * @module
 */
import type { QueueState } from "./queue_state.ts";

/** A drain outlasts failures for at least this long, in milliseconds. */
export const TOLERATED_OUTAGE_MS = 4_000;
/** It also tries this often, because a single timeout can take longer. Renewals do not count. */
const MAX_FAILURES = 6;

export class Outage {
  readonly #queues: readonly QueueState[];
  /** The failures since the drain last got on. */
  #failures = 0;
  #firstFailedAt = 0;
  #error: Error | undefined;

  constructor(queues: readonly QueueState[]) {
    this.#queues = queues;
  }

  /** Call when a request has failed. Returns true if the drain has to give up. */
  noteFailure(error: Error, now: number): boolean {
    if (this.#failures === 0) this.#firstFailedAt = now;
    this.#failures += 1;
    this.#error = error;
    return this.#failures >= MAX_FAILURES && now - this.#firstFailedAt >= TOLERATED_OUTAGE_MS;
  }

  /** Call when the broker has answered. Polls of empty queues must not hide that another queue fails. */
  noteReply(movedJobs: boolean): void {
    if (movedJobs || this.#queues.every(({ failures }) => failures === 0)) this.#failures = 0;
  }

  /** The last error, if it has repeated and lasts. A drain's budget may end before the drain gives up. */
  get error(): Error | undefined {
    const lasts = this.#failures > 1 && this.#queues.some(({ failures }) => failures > 0);
    return lasts ? this.#error : undefined;
  }
}
