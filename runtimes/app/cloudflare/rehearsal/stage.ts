/**
 * The clock, the timers and the ids of a rehearsal. All of them work with microtasks alone.
 *
 * @module
 */
import type { Broker } from "../../../../src/broker.ts";
import type { Platform } from "../../../../src/platform.ts";
import { captureContext } from "../../../../src/util/capture_context.ts";

/** Shorter timers are pauses, and fire at once. Longer ones are deadlines, and never fire. */
const MAX_PAUSE_MS = 50;
/** After so many replies and pauses, nothing more happens. A loop of microtasks would hang the start-up. */
const MAX_TICKS = 200;

/** Opens a broker whose server gives fixed replies, and has one job for each that was enqueued. */
export type OpenRehearsed = (stage: Stage, platform: Platform) => Broker | Promise<Broker>;

export class Stage {
  #now = 0;
  #ticks = 0;
  #ids = 0;

  readonly now = (): number => this.#now;
  readonly random = (): number => 0.5;
  readonly randomId = (): string => `rehearsal-${this.#ids++}`;

  readonly setTimer = (ms: number, fn: () => void): (() => void) => {
    const dueAt = this.#now + ms;
    let isSet = true;
    if (ms <= MAX_PAUSE_MS)
      this.soon(() => {
        if (!isSet) return;
        this.#now = Math.max(this.#now, dueAt);
        fn();
      });
    return () => (isSet = false);
  };

  /** Calls `fn` in a microtask, unless the rehearsal has taken too many ticks. */
  soon(fn: () => void): void {
    if (this.#ticks++ >= MAX_TICKS) return;
    Promise.resolve()
      .then(fn)
      .catch(() => {});
  }

  /** Returns the platform without anything that reaches beyond the rehearsal. */
  confine(platform: Platform): Platform {
    const { now, random, randomId, setTimer } = this;
    const refuse = (): never => {
      throw new Error("A rehearsal sends nothing");
    };
    return {
      ...platform,
      ...{ now, random, randomId, setTimer, fetch: refuse, openWebSocket: refuse },
      log() {},
      emptyContext: async () => captureContext(),
    };
  }
}
