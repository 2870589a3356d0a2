/**
 * Decides which failed steps run again in the next attempt, and which throw their saved error.
 *
 * A failure counts as caught when the handler calls another step after it. That step may be a fallback, so the
 * failed one must not run again, unless the handler passes its error on.
 *
 * @module
 */
import type { StepRecord } from "../../define/saved.ts";
import type { SavedWork } from "../saved_work.ts";
import { hasKnownClass, isCausedBy } from "./saved_errors.ts";

export interface Failure {
  readonly key: string;
  readonly error: unknown;
  /** The source of the step's function. The steps of a loop share it. */
  readonly source: string;
  readonly isReplayed: boolean;
}

/** The failed steps that a handler, or the function of an outer step, has seen in this attempt. */
export class Failures {
  readonly #work: SavedWork;
  readonly #all: Failure[] = [];
  /** Those after which no step was called yet. */
  #latest: Failure[] = [];
  readonly #callsBySource = new Map<string, number>();
  #calls = 0;

  constructor(work: SavedWork) {
    this.#work = work;
  }

  add(failure: Failure): void {
    this.#all.push(failure);
    this.#latest.push(failure);
  }

  /** Call for each step. Returns true if it makes failures count as caught. */
  called(key: string, source: string): boolean {
    this.#calls += 1;
    this.#callsBySource.set(source, (this.#callsBySource.get(source) ?? 0) + 1);
    const caught = this.#latest.splice(0).filter(({ isReplayed }) => !isReplayed);
    for (const failure of caught) this.#change(failure, { next: key });
    return caught.length > 0;
  }

  /** True if the error comes from a step. */
  explain(thrown: unknown): boolean {
    return this.#all.some(({ error }) => isCausedBy(thrown, error));
  }

  /**
   * Call when the code has thrown. Returns true if the cause is an error that was replayed without its class,
   * so that `instanceof` missed it. That step has to fail again, which reveals the class.
   *
   * @param isImmediate true if the code waited for nothing between its last step and the throw.
   */
  threw(thrown: unknown, isImmediate: boolean): boolean {
    // Several steps may throw the same value. The last one counts.
    const byError = new Map(this.#all.map((one) => [one.error, one]));
    const passedOn = [...byError.values()].filter(({ error }) => isCausedBy(thrown, error));
    const missed = passedOn.filter(
      (one) => this.#latest.includes(one) && !hasKnownClass(this.#recordOf(one).error ?? {}),
    );
    for (const failure of missed) this.#reopen(failure);
    for (const failure of passedOn) this.#change(failure, { next: undefined });
    if (isImmediate && passedOn.every(({ isReplayed }) => isReplayed)) this.#reopenLoops();
    return missed.length > 0;
  }

  /**
   * A loop may count its failures and then throw an error of its own. That would never end on saved errors.
   * So when it throws at the same place a second time, its failed steps run again.
   */
  #reopenLoops(): void {
    for (const failure of this.#all) {
      if (this.#callsBySource.get(failure.source) === 1) continue;
      // The error is more likely about a later step.
      if (this.#latest.some(({ source }) => source !== failure.source)) continue;
      if (this.#recordOf(failure).threwAfter === this.#calls) this.#reopen(failure);
      else this.#change(failure, { threwAfter: this.#calls });
    }
  }

  #reopen(failure: Failure): void {
    const { next } = this.#recordOf(failure);
    if (next !== undefined) this.#change(failure, { next: undefined, formerNext: next });
  }

  #recordOf({ key }: Failure): StepRecord {
    return this.#work.records.get(key) as StepRecord;
  }

  #change({ key }: Failure, change: Partial<StepRecord>): void {
    this.#work.amendStep(key, change);
  }
}
