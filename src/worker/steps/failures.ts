/**
 * Decides which failed steps run again in the next attempt, and which throw their saved error.
 *
 * A failure counts as caught when the handler calls another step after it. That step may be a fallback, so
 * the failed one must not run again, unless the handler passes its error on.
 *
 * @module
 */
import type { StepRecord } from "../../define/saved.ts";
import type { SavedWork } from "../saved_work.ts";
import { isCausedBy, isTypeError, quotes } from "./causes.ts";
import { hasLostClass } from "./error_classes.ts";

/** How many attempts have to end at the same place before a caught step runs again. */
const STUCK = 4;
const STUCK_IN_LOOP = 2;

/** Returns what the steps of a loop share: the first word of their name, and the source of their function. */
export function siteOf(name: string, run: () => unknown): string {
  return `${/^\p{L}*/u.exec(name)} ${run}`;
}

export interface Failure {
  readonly key: string;
  readonly error: unknown;
  /** See {@linkcode siteOf}. */
  readonly site: string;
  readonly isReplayed: boolean;
  /** True if it counts as caught only because the job began to wait, as in `Promise.allSettled`. */
  readonly wasOutlived: boolean;
}

/** The failed steps that a handler, or the function of an outer step, has seen in this attempt. */
export class Failures {
  readonly #work: SavedWork;
  readonly #all: Failure[] = [];
  /** The failures after which no step was called yet. */
  #latest: Failure[] = [];
  readonly #callsBySite = new Map<string, number>();
  #calls = 0;

  constructor(work: SavedWork) {
    this.#work = work;
  }

  add(failure: Failure): void {
    this.#all.push(failure);
    this.#latest.push(failure);
  }

  /** Call for each step. Returns true if it makes failures count as caught. */
  called(key: string, site: string): boolean {
    this.#calls += 1;
    this.#callsBySite.set(site, (this.#callsBySite.get(site) ?? 0) + 1);
    const caught = this.#latest.splice(0).filter((one) => !one.isReplayed && !this.#recordOf(one).mustFail);
    for (const failure of caught) this.#change(failure, { next: key });
    return caught.length > 0;
  }

  /** True if the error comes from a step. */
  explain(thrown: unknown): boolean {
    return this.#all.some(({ error }) => isCausedBy(thrown, error));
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
    for (const failure of missed) this.#change(failure, { mustFail: true });
    for (const failure of [...missed, ...passedOn]) this.#reopen(failure);
    if (missed.length === 0 && passedOn.every(({ isReplayed }) => isReplayed))
      for (const failure of this.#all) this.#countOwnError(failure, isImmediate);
    return missed.length > 0;
  }

  /**
   * Code may catch failures, and later throw an error of its own because of them. On saved errors it would do
   * so for ever. The more that looks like the case, the sooner the step runs again.
   */
  #countOwnError(failure: Failure, isImmediate: boolean): void {
    const isInLoop = this.#callsBySite.get(failure.site) !== 1;
    const isAboutLaterStep = this.#latest.some(({ site }) => site !== failure.site);
    if (isAboutLaterStep || !(isInLoop || isImmediate)) return;
    const { stuck } = this.#recordOf(failure);
    const times = stuck?.afterCalls === this.#calls ? stuck.times + 1 : 1;
    this.#change(failure, { stuck: { afterCalls: this.#calls, times } });
    if (times >= (isInLoop && isImmediate ? STUCK_IN_LOOP : STUCK)) this.#reopen(failure);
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
