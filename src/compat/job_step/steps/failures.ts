/**
 * Decides which failed steps run again in the next attempt, and which throw their saved error.
 *
 * A failure counts as caught when the handler calls another step after it. That step may be a fallback, so
 * the failed one must not run again, unless the handler passes its error on. After a `PermanentError`, of the
 * step or of the handler, it never does.
 *
 * @module
 */

import { isPermanent } from "../../../job/running/permanent_errors.ts";
import type { SavedWork } from "../../../job/running/saved_work.ts";
import type { StepRecord } from "../../../job/saved.ts";
import { isCausedBy, isTypeError, quotes } from "./causes.ts";
import { hasLostClass } from "./error_classes.ts";
import { saveError } from "./saved_errors.ts";

/** How many attempts have to end at the same place before a caught step runs again. */
const STUCK = 4;
const STUCK_IN_LOOP = 2;

/** Returns what the steps of a loop share: the first word of their name, and the source of their function. */
export function siteOf(name: string, run: () => unknown): string {
  return `${/^\p{L}*/u.exec(name)} ${run}`;
}

interface Failure {
  readonly key: string;
  readonly error: unknown;
  /** See {@linkcode siteOf}. */
  readonly site: string;
  readonly isReplayed: boolean;
  /** True if it counts as caught only because the job began to wait, as in `Promise.allSettled`. */
  readonly wasOutlived: boolean;
  /** True if the step had attempts of its own, and has used them. */
  readonly isSpent: boolean;
}

/** The failed steps that a handler, or the function of an outer step, has seen in this attempt. */
export class Failures {
  readonly #work: SavedWork;
  readonly #all: Failure[] = [];
  /** The failures after which no step was called yet. */
  #latest: Failure[] = [];
  readonly #callsBySite = new Map<string, number>();
  #calls = 0;
  /** The keys of the steps so far, without waits. */
  readonly #steps: string[] = [];
  /** The last call that followed a failure, and the number of steps before it. */
  #fallback: { readonly key: string; readonly stepsBefore: number } | undefined;
  readonly #outer: string | undefined;

  constructor(work: SavedWork, outer: string | undefined) {
    this.#work = work;
    this.#outer = outer;
  }

  add(failure: Failure): void {
    this.#all.push(failure);
    this.#latest.push(failure);
  }

  /** Call for each step. Returns true if it makes failures count as caught. */
  called(key: string, site: string, isWait: boolean): boolean {
    this.#calls += 1;
    if (this.#latest.length > 0) this.#fallback = { key, stepsBefore: this.#steps.length };
    if (!isWait) this.#steps.push(key);
    this.#callsBySite.set(site, (this.#callsBySite.get(site) ?? 0) + 1);
    const caught = this.#latest
      .splice(0)
      .filter((one) => (!one.isReplayed || one.wasOutlived) && !this.#recordOf(one).mustFail);
    for (const failure of caught) this.#change(failure, { next: key });
    return caught.length > 0;
  }

  /** True if the error comes from a step. */
  explain(thrown: unknown): boolean {
    return this.#all.some(({ error }) => isCausedBy(thrown, error));
  }

  /** Call when the code has ended by itself. Steps whose failure no other step followed may run again. */
  releaseUnhandled(): void {
    for (const failure of this.#latest)
      if (this.#recordOf(failure).next === failure.key) this.#change(failure, { next: undefined });
  }

  /**
   * Call when the code has failed for good, and its steps have ended. It may have undone its work after a
   * failure. So no step that it had called by then may run after a redrive.
   */
  seal(thrown: unknown): void {
    const work = this.#work;
    const { key: next, stepsBefore = 0 } = this.#fallback ?? {};
    for (const key of this.#steps.slice(0, stepsBefore)) {
      if (work.hasResult(key)) continue;
      // A step without a record still runs, or waits for its next attempt.
      const record = work.records.get(key) ?? {
        order: work.lastOrder + 1,
        outer: this.#outer,
        namesakes: 0,
        error: saveError(thrown),
      };
      work.amendStep(key, { ...record, next: record.next ?? next, isSealed: true });
    }
  }

  /**
   * Call when the code has thrown. Returns true if it stumbled over a saved error that it had caught before,
   * as over a field that was not saved. That step has to run again, to throw the real error.
   *
   * @param isImmediate true if the code waited for nothing between its last step and the throw.
   */
  threw(thrown: unknown, isImmediate: boolean): boolean {
    // Several steps may throw the same value. The last one counts.
    const distinct = [...new Map(this.#all.map((one) => [one.error, one])).values()];
    let passedOn = distinct.filter(({ error }) => isCausedBy(thrown, error));
    if (passedOn.length === 0 && isImmediate)
      passedOn = distinct.filter(({ error }) => quotes(thrown, error)).slice(-1);
    const lacksField = passedOn.length === 0 && isImmediate && isTypeError(thrown);
    const slipped = passedOn.filter(({ wasOutlived, error }) => !wasOutlived || hasLostClass(error));
    const missed = this.#latest.filter((one) => one.isReplayed && (lacksField || slipped.includes(one)));
    const needed = missed.filter((one) => this.#mayRetry(one));
    for (const failure of needed) this.#change(failure, { mustFail: true });
    for (const failure of [...needed, ...passedOn]) {
      // The error of a spent step makes the job a dead letter, so this one is for a redrive.
      const isForRedrive = failure.isSpent && isCausedBy(thrown, failure.error) && !missed.includes(failure);
      if (isForRedrive ? this.#mayReopen(failure) : this.#mayRetry(failure)) this.#reopen(failure);
    }
    if (missed.length === 0 && passedOn.every(({ isReplayed }) => isReplayed))
      for (const failure of this.#all) this.#countOwnError(failure, isImmediate);
    return needed.length > 0;
  }

  #mayReopen(failure: Failure): boolean {
    const hasNoFallback = failure.wasOutlived && this.#latest.includes(failure);
    return (hasNoFallback || !isPermanent(failure.error)) && !this.#recordOf(failure).isSealed;
  }

  #mayRetry(failure: Failure): boolean {
    return !failure.isSpent && this.#mayReopen(failure);
  }

  /**
   * Code may catch failures, and later throw an error of its own because of them. On saved errors it would do
   * so for ever. The more that looks like the case, the sooner the step runs again.
   */
  #countOwnError(failure: Failure, isImmediate: boolean): void {
    const isInLoop = this.#callsBySite.get(failure.site) !== 1;
    const isAboutLaterStep = this.#latest.some(({ site }) => site !== failure.site);
    if (isAboutLaterStep || !(isInLoop || isImmediate) || !this.#mayRetry(failure)) return;
    const { stuck } = this.#recordOf(failure);
    const times = stuck?.afterCalls === this.#calls ? stuck.times + 1 : 1;
    this.#change(failure, { stuck: { afterCalls: this.#calls, times } });
    if (times >= (isInLoop && isImmediate ? STUCK_IN_LOOP : STUCK)) this.#reopen(failure);
  }

  #reopen(failure: Failure): void {
    const { next } = this.#recordOf(failure);
    if (next !== undefined && next !== failure.key)
      this.#change(failure, { next: undefined, formerNext: next });
  }

  #recordOf({ key }: Failure): StepRecord {
    return this.#work.records.get(key) as StepRecord;
  }

  #change({ key }: Failure, change: Partial<StepRecord>): void {
    this.#work.amendStep(key, change);
  }
}
