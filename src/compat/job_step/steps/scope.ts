/**
 * The code that calls steps: a handler, or the function of an outer step. A saved step skips its function, so
 * each scope numbers and orders its steps by itself.
 *
 * @module
 */

import type { Enqueuer } from "../../../job/running/follow_ups.ts";
import type { SavedWork } from "../../../job/running/saved_work.ts";
import { isFinal } from "../../../job/saved.ts";
import type { Platform } from "../../../platform.ts";
import { Failures } from "./failures.ts";
import { Races } from "./races.ts";
import { ResultOrder } from "./result_order.ts";

export class Scope {
  /** The key of the outer step. Undefined for the handler. */
  readonly key: string | undefined;
  readonly enqueuer: Enqueuer;
  readonly order: ResultOrder;
  readonly races: Races;
  readonly failures: Failures;
  /** The number of calls that have not returned, by name. */
  readonly pending = new Map<string, number>();
  /** The calls of `job.step` that have not returned. */
  readonly calls = new Set<Promise<unknown>>();
  /** True if the code has ended, so that branches that it left behind must start nothing new. */
  isClosed = false;
  /** True if the code has seen an interruption as an error, and may have caught it. */
  isSpoiled = false;
  /** True if the code has the job's signal, so that it can see an interruption without Eddy noticing. */
  hasSignal = false;
  /** The key of the step that returned last, once a step has failed in any attempt. */
  after: string | undefined;
  /** True if a caught step ran again or will. The code may then take another path than before. */
  readonly #mayDiverge: boolean;
  readonly #work: SavedWork;
  /** The names whose saved steps were reached on another path. */
  readonly #displaced = new Set<string>();
  readonly #counts = new Map<string, number>();

  constructor(key: string | undefined, enqueuer: Enqueuer, work: SavedWork, platform: Platform) {
    this.key = key;
    this.enqueuer = enqueuer;
    const final = work.earlierSteps(key).filter(([, record]) => isFinal(record));
    this.order = new ResultOrder(
      platform,
      final.map(([one]) => one),
    );
    this.races = new Races(platform);
    this.failures = new Failures(work, key);
    this.#work = work;
    this.#mayDiverge = work.earlierSteps(key).some(([, { formerNext }]) => formerNext !== undefined);
  }

  /** Holds no saved result back any longer. */
  stopWaiting(): void {
    this.races.releaseAll();
    this.order.stopWaiting();
  }

  /** Call when a step returns or throws. */
  returned(key: string, hasFailed: boolean): void {
    this.races.returned(key);
    if (hasFailed || this.#mayDiverge || this.after !== undefined) this.after = key;
  }

  /** Call for each step. Returns true if its number may have belonged to another call before. */
  isShifted(name: string, key: string): boolean {
    if (!this.#mayDiverge) return false;
    const { records } = this.#work;
    const after = records.get(key)?.after;
    if (after !== undefined && after !== this.after) this.#displaced.add(name);
    return this.#displaced.has(name) && (key !== this.pathOf(name) || records.has(`${key} #2`));
  }

  /** Returns the key of a name's first step, such as `send` or `outer > send`. */
  pathOf(name: string): string {
    // A name may itself look like a path or a number.
    const escaped = name.replace(/[>#]/g, (sign, at) => (name[at - 1] === " " ? sign + sign : sign));
    return this.key === undefined ? escaped : `${this.key} > ${escaped}`;
  }

  /** Returns the key of the next step with this name: `send`, then `send #2`. */
  nextKey(name: string): string {
    const count = (this.#counts.get(name) ?? 0) + 1;
    this.#counts.set(name, count);
    return count === 1 ? this.pathOf(name) : `${this.pathOf(name)} #${count}`;
  }
}
