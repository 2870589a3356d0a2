/**
 * The rules for claims that only a long-lived worker has: it leaves jobs to other workers, and claims ahead.
 *
 * @module
 */
import type { ResolvedOptions } from "../define/options.ts";
import { ClaimSize, type Measured } from "./claim_size.ts";

/** A round trip shorter than this share of a batch's work is not worth hiding. */
const WORTH_HIDING = 1 / 50;

export class WorkerClaimSize extends ClaimSize {
  readonly #options: ResolvedOptions;
  #lastAsked = 1;
  /** Jobs per slot since the queue last ran dry, and in the two bursts before that. */
  #burst = 0;
  #lastBursts: readonly [number, number] = [0, 0];

  constructor(options: ResolvedOptions, clockStops: boolean, measured?: Measured) {
    super(options, clockStops, measured);
    this.#options = options;
  }

  override claimed(asked: number, got: number, slots: number): void {
    this.#lastAsked = asked;
    this.#burst += Math.ceil(got / slots);
    if (got < asked) {
      if (this.#burst > 0) this.#lastBursts = [this.#lastBursts[1], this.#burst];
      this.#burst = 0;
    }
    super.claimed(asked, got, slots);
  }

  /** A worker keeps no more than its share of the last two bursts, which leaves the rest to others. */
  protected override keptOf(size: number): number {
    return Math.min(size, ...this.#lastBursts);
  }

  /**
   * Returns in how many milliseconds to send the next claim although no slot is free, so that its reply
   * arrives when the jobs in hand end. Undefined for not before a slot is free.
   *
   * @param runningForMs How long the running jobs have been running, added up.
   */
  override aheadInMs(waiting: number, running: number, runningForMs: number): number | undefined {
    const { claimAhead, concurrency } = this.#options;
    const { averageMs, roundTripMs } = this;
    if (!claimAhead || averageMs === undefined || roundTripMs === undefined) return undefined;
    // After a short claim the queue is probably empty. Claims for one job leave the rest to other workers.
    if (!this.lastFull || this.#lastAsked < 2) return undefined;
    // One batch ahead at most. Otherwise a job that hangs would let its worker take the whole queue.
    if (waiting >= this.#lastAsked) return undefined;
    if (roundTripMs < (averageMs * this.#lastAsked * WORTH_HIDING) / concurrency) return undefined;
    const workMs = Math.max(0, (waiting + running) * averageMs - runningForMs) / concurrency;
    // Whole milliseconds, so that the estimate cannot shrink for ever without becoming 0.
    return Math.max(0, Math.ceil(workMs - roundTripMs * 1.25));
  }
}
