/**
 * Hands the results of steps to a handler one at a time, in the order in which they were saved.
 *
 * After each result the handler gets a round, in which it runs until it waits again. So parallel branches
 * call their next steps in the same order in every attempt, and the same step wins a race.
 *
 * @module
 */
import type { CancelTimer, Platform } from "../../../platform.ts";

/** A round ends after this many microtasks without a call. A timer would cost a millisecond per step. */
const QUIET_TICKS = 50;
/** How long results wait for an earlier step that the handler may no longer call, in milliseconds. */
const PATIENCE_MS = 1_000;

export class ResultOrder {
  readonly #platform: Pick<Platform, "setTimer">;
  /** The keys of the steps, in order. Those before `#next` have been handed over. */
  readonly #keys: string[];
  #next = 0;
  readonly #ready = new Map<string, PromiseWithResolvers<void>>();
  #ticksLeft = 0;
  readonly #holds: Promise<unknown>[] = [];
  readonly #counts = new Map<string, PromiseWithResolvers<number> & { count: number }>();
  #isInRound = false;
  #cancelTimer: CancelTimer | undefined;
  #isPatient = true;
  /** Called when a round has ended, and no result can be handed over. */
  onQuiet: (() => void) | undefined;

  /** @param saved the keys of the steps that earlier attempts have saved, in order. */
  constructor(platform: Pick<Platform, "setTimer">, saved: readonly string[]) {
    this.#platform = platform;
    this.#keys = [...saved];
  }

  /** False if the handler has waited for something other than a step since its last call or result. */
  get isInRound(): boolean {
    return this.#isInRound;
  }

  /** Starts a round or prolongs it, at least until a promise that never rejects has resolved. */
  prolongRound(until?: Promise<unknown>): void {
    if (until !== undefined) this.#holds.push(until);
    this.#ticksLeft = QUIET_TICKS;
    if (!this.#isInRound) void this.#runRounds();
  }

  /** Counts a call. Resolves at the end of the round, with the number of its calls that had this name. */
  countInRound(name: string): Promise<number> {
    const calls = this.#counts.get(name) ?? { count: 0, ...Promise.withResolvers<number>() };
    calls.count += 1;
    this.#counts.set(name, calls);
    return calls.promise;
  }

  /** Resolves when the code has reacted to the last result. */
  async endOfRound(): Promise<void> {
    for (let tick = 0; tick < QUIET_TICKS; tick += 1) await undefined;
  }

  /** Gives a step that has just ended its place. */
  add(key: string): void {
    this.#keys.push(key);
  }

  /** Resolves when the step's result may be handed over. */
  roundOf(key: string): Promise<void> {
    const round = Promise.withResolvers<void>();
    this.#ready.set(key, round);
    if (!this.#isInRound) void this.#runRounds();
    return round.promise;
  }

  /** Stops waiting for steps that were not called. */
  stopWaiting(): void {
    this.#isPatient = false;
    if (!this.#isInRound) void this.#runRounds();
  }

  async #runRounds(): Promise<void> {
    this.#isInRound = true;
    do {
      for (; this.#ticksLeft > 0; this.#ticksLeft -= 1) await this.#holds.pop();
      for (const { count, resolve } of this.#counts.values()) resolve(count);
      this.#counts.clear();
    } while (this.#handOver());
    this.#isInRound = false;
    if (this.#ready.size > 0)
      this.#cancelTimer ??= this.#platform.setTimer(PATIENCE_MS, () => this.stopWaiting());
    this.onQuiet?.();
  }

  /** Returns false if no result can be handed over now. */
  #handOver(): boolean {
    const first = this.#keys[this.#next];
    const key = this.#isPatient ? first : this.#keys.find((one) => this.#ready.has(one));
    if (key === undefined || !this.#ready.has(key)) return false;
    this.#ready.get(key)?.resolve();
    this.#ready.delete(key);
    this.#next += 1;
    this.#ticksLeft = QUIET_TICKS;
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    return true;
  }
}
