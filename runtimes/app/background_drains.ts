/**
 * Lets the requests of a process share one drain, so that a burst keeps to the handlers' `concurrency`.
 *
 * @module
 */

import type { Drain as Via } from "../../src/partitions/drains.ts";
import type { BudgetOptions } from "../../src/worker/drain/drain.ts";

type Budget = BudgetOptions & { readonly maxMs: number };

/** Runs a drain. `onStart` receives a function that makes it poll its queues. */
type Drain = (budget: Budget, onStart: (wake: () => void) => void, via?: Via) => Promise<unknown>;

/** A request that had to wait starts no drain with less time than this, in milliseconds. */
const LEAST_MS = 250;

export class BackgroundDrains {
  readonly #drain: Drain;
  readonly #now: () => number;
  #running: Promise<unknown> | undefined;
  #wake: (() => void) | undefined;
  /** Ends the wait of the request that is next. */
  #resume: ((isItsTurn: boolean) => void) | undefined;

  constructor(drain: Drain, now: () => number) {
    this.#drain = drain;
    this.#now = now;
  }

  /**
   * Drains within `maxMs` from now. A running drain may be about to end, so the newest request that finds one
   * drains again after it.
   */
  async request(budget: Budget, via?: Via): Promise<void> {
    if (this.#running === undefined) return await this.#run(budget, via);
    const endsAt = this.#now() + budget.maxMs;
    this.#wake?.();
    this.#resume?.(false);
    const isItsTurn = await new Promise<boolean>((resolve) => {
      this.#resume = resolve;
    });
    const leftMs = Math.floor(endsAt - this.#now());
    if (isItsTurn && leftMs >= LEAST_MS) await this.request({ ...budget, maxMs: leftMs }, via);
  }

  async #run(budget: Budget, via?: Via): Promise<void> {
    try {
      this.#running = this.#drain(
        budget,
        (wake) => {
          this.#wake = wake;
        },
        via,
      );
      await this.#running;
    } finally {
      this.#running = undefined;
      this.#resume?.(true);
    }
  }
}
