/**
 * The 250 ms rule: how many jobs a claim asks for. Pure.
 *
 * Short jobs are claimed in batches, so that they share a round trip. A batch holds about a quarter of a
 * second of work, so that no job waits long behind others while another worker is free.
 *
 * @module
 */

/** A batch should hold about this much work, in milliseconds. */
export const TARGET_BATCH_MS = 250;
/** A job that has waited this long for a slot is released, because the estimate was wrong. */
export const MAX_WAIT_FOR_SLOT_MS = 4 * TARGET_BATCH_MS;
/** The most jobs that a claim asks for per slot, unless the queue allows more. */
export const MAX_JOBS_PER_SLOT = 16;
/** A batch doubles after this many full claims in a row. A single one can be a burst on a quiet queue. */
export const FULL_CLAIMS_TO_GROW = 2;
/** The weight of the newest job in the average. */
const SMOOTHING = 0.3;
/** The least average that is calculated with, in milliseconds. Some jobs are too short to measure. */
export const MIN_AVERAGE_MS = 0.5;

/** Sizes the claims of one queue by the time that its jobs take. */
export class AutoPrefetch {
  #averageMs: number | undefined;
  readonly #ceiling: number;
  #current = 1;
  #fullClaims = 0;

  /**
   * @param averageMs The job time that an earlier drain measured, in milliseconds.
   * @param current The batch size that it had reached.
   * @param ceiling The most jobs that a claim asks for per slot.
   */
  constructor(averageMs?: number, current = 1, ceiling = MAX_JOBS_PER_SLOT) {
    this.#averageMs = averageMs;
    this.#ceiling = ceiling;
    this.#current = Math.min(Math.max(1, Math.floor(current)), ceiling);
  }

  /** The moving average of the job time, in milliseconds. Undefined before the first job. */
  get averageMs(): number | undefined {
    return this.#averageMs;
  }

  /** The result of the last {@linkcode AutoPrefetch.size}, or 1. */
  get current(): number {
    return this.#current;
  }

  /**
   * Records a job's time.
   *
   * @param ms From the start of the handler until its slot was free again. Never includes time on an empty
   * queue.
   */
  ran(ms: number): void {
    this.#averageMs = movingAverage(this.#averageMs, ms);
  }

  /** Records that a claim for `asked` jobs brought `got`. */
  claimed(asked: number, got: number): void {
    if (got >= asked) {
      this.#fullClaims += 1;
    } else {
      this.#fullClaims = 0;
      this.#current = Math.max(1, got);
    }
  }

  /** Returns how many jobs the next claim asks for per free slot. Asking again does not make it grow. */
  size(): number {
    if (this.#averageMs === undefined) return this.#current;
    const fits = Math.floor(TARGET_BATCH_MS / Math.max(this.#averageMs, MIN_AVERAGE_MS));
    const wanted = Math.min(Math.max(fits, 1), this.#ceiling);
    let grown = this.#current;
    if (this.#fullClaims >= FULL_CLAIMS_TO_GROW && this.#current < wanted) {
      grown = 2 * this.#current;
      this.#fullClaims = 0;
    }
    this.#current = Math.min(wanted, grown);
    return this.#current;
  }
}

/** Returns the average after one more value. The newest counts for `weight`. */
export function movingAverage(last: number | undefined, value: number, weight: number = SMOOTHING): number {
  return last === undefined ? value : last + weight * (value - last);
}
