/**
 * Tells endless work from a large backlog. Work that ends makes its backlog shrink sooner or later.
 *
 * For example, 20,000 rows that each enqueue a follow-up keep a backlog at 20,000. That may last for 400,000
 * attempts. A job that enqueues itself keeps a backlog at 1, and is stopped after 10,000 claims.
 *
 * @module
 */

/** The most steps for which a backlog may fail to shrink. A step is a claim or a wait. */
const MAX_STEPS = 10_000;
/** A large backlog also gets this many attempts for each job. A handler has 16 by default. */
const ATTEMPTS_PER_JOB = 20;
/** This many attempts count as a step too. Otherwise work that keeps doubling would use up the memory. */
const ATTEMPTS_PER_STEP = 20;

export class EndlessWork {
  /** The backlog after the last round, and the smallest one so far. */
  #last = Number.POSITIVE_INFINITY;
  #least = Number.POSITIVE_INFINITY;
  /** The sums of the rounds since the smallest backlog, without those in which the backlog shrank. */
  #steps = 0;
  #attempts = 0;

  /** Notes a round of work, and the jobs that it has left. Returns true if the work seems endless. */
  isEndlessAfter(steps: number, attempts: number, backlog: number): boolean {
    const hasShrunk = backlog < this.#last;
    this.#last = backlog;
    if (backlog < this.#least) [this.#least, this.#steps, this.#attempts] = [backlog, 0, 0];
    if (hasShrunk) return false;
    this.#steps += Math.max(steps, attempts / ATTEMPTS_PER_STEP);
    this.#attempts += attempts;
    return this.#steps >= MAX_STEPS && this.#attempts + backlog > ATTEMPTS_PER_JOB * this.#least;
  }
}
