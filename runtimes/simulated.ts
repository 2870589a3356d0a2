/**
 * A Platform with a virtual clock and seeded randomness, for tests. Time passes only while `run` or `pass`
 * plays. They fire timers in order, and let everything settle before the next one, so a run is repeatable.
 *
 * @module
 */

import type { CancelTimer, Platform, PlatformLimits } from "../src/platform.ts";
import { asyncContext } from "./platform/shared/async_context.ts";
import { registerBuffer } from "./platform/shared/buffer_class.ts";
import { registerProxyCheck } from "./platform/shared/proxy_check.ts";

/** Returns a generator of numbers in [0, 1). The algorithm is mulberry32. */
export function seededRandom(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 4_294_967_296;
  };
}

/**
 * The most timers that may be set or fired at one instant. More mean an endless loop, which no deadline in
 * simulated time could end.
 */
const MAX_AT_ONE_INSTANT = 100_000;

interface Timer {
  readonly at: number;
  readonly order: number;
  readonly fn: () => void;
  cancelled: boolean;
}

export interface SimulatedOptions {
  /** The seed of all random numbers. Default 1. */
  readonly seed?: number;
  /** The time at the start, in Unix milliseconds. Default 1,800,000,000,000. */
  readonly wallStart?: number;
  readonly limits?: Partial<PlatformLimits>;
  readonly clockStopsDuringCpu?: boolean;
  /** Replaces `fetch`, which rejects by default. */
  readonly fetch?: Platform["fetch"];
}

/** Resolves when all pending microtasks have run. */
function settle(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

export class SimulatedPlatform implements Platform {
  readonly name = "simulated";
  readonly asyncContext: Platform["asyncContext"] = asyncContext;
  readonly limits: PlatformLimits;
  readonly clockStopsDuringCpu: boolean;
  readonly #random: () => number;
  readonly #wallStart: number;
  readonly #fetch: Platform["fetch"];
  readonly #timers: Timer[] = [];
  readonly #stops = new Set<(reason: string) => void>();
  readonly #kept = new Set<Promise<unknown>>();
  #now = 0;
  /** Time that was spent while the clock stood still. */
  #hiddenMs = 0;
  #order = 0;
  /** Timers set and fired since the clock last moved. */
  #atThisInstant = 0;
  #livelock: Error | undefined;

  constructor(options: SimulatedOptions = {}) {
    registerBuffer();
    registerProxyCheck();
    this.#random = seededRandom(options.seed ?? 1);
    this.#wallStart = options.wallStart ?? 1_800_000_000_000;
    this.#fetch =
      options.fetch ??
      (() => Promise.reject(new TypeError("Cannot fetch: the simulated platform has no network")));
    this.clockStopsDuringCpu = options.clockStopsDuringCpu ?? false;
    this.limits = {
      wallMs: Number.POSITIVE_INFINITY,
      cpuMs: Number.POSITIVE_INFINITY,
      requests: Number.POSITIVE_INFINITY,
      connections: Number.POSITIVE_INFINITY,
      ...options.limits,
    };
  }

  now(): number {
    return this.#now;
  }

  wallNow(): number {
    return this.#wallStart + this.#now;
  }

  setTimer(ms: number, fn: () => void): CancelTimer {
    this.#countAtThisInstant();
    const timer: Timer = { at: this.#now + Math.max(0, ms), order: this.#order++, fn, cancelled: false };
    // Kept sorted, because the next timer is needed more often than one is added.
    let index = this.#timers.length;
    while (index > 0 && (this.#timers[index - 1] as Timer).at > timer.at) index -= 1;
    this.#timers.splice(index, 0, timer);
    return () => {
      timer.cancelled = true;
    };
  }

  random(): number {
    return this.#random();
  }

  randomId(): string {
    const part = () =>
      Math.floor(this.#random() * 36 ** 6)
        .toString(36)
        .padStart(6, "0");
    return `${part()}${part()}${part()}`;
  }

  fetch(input: string | URL | Request, init?: RequestInit): Promise<Response> {
    return this.#fetch(input, init);
  }

  openWebSocket(): WebSocket {
    throw new TypeError("Cannot open a WebSocket: the simulated platform has no network");
  }

  keepAlive(promise: Promise<unknown>): void {
    this.#kept.add(promise);
    const forget = () => this.#kept.delete(promise);
    promise.then(forget, forget);
  }

  onStop(fn: (reason: string) => void): () => void {
    this.#stops.add(fn);
    return () => this.#stops.delete(fn);
  }

  /** Calls the functions registered with `onStop`, as a signal would. */
  requestStop(reason = "simulated stop"): void {
    for (const fn of [...this.#stops]) fn(reason);
  }

  /** The number of pending promises given to {@linkcode SimulatedPlatform.keepAlive}. */
  get keptAlive(): number {
    return this.#kept.size;
  }

  /** The number of active timers. */
  get timers(): number {
    return this.#timers.filter((timer) => !timer.cancelled).length;
  }

  /**
   * Simulates `ms` of computing. Moves the clock without firing timers. With `clockStopsDuringCpu` the clock
   * moves before the next timer fires.
   */
  spend(ms: number): void {
    if (this.clockStopsDuringCpu) this.#hiddenMs += ms;
    else this.#moveTo(this.#now + ms);
  }

  /** Resolves after `ms` of simulated time. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.setTimer(ms, resolve);
    });
  }

  /**
   * Lets time pass until a promise settles, and returns its result.
   *
   * @param maxMs the longest simulated time. Default one hour.
   * @throws {Error} if no timer is left, the time is up, or timers fire endlessly at one instant.
   */
  async run<T>(until: Promise<T> | T, maxMs = 3_600_000): Promise<T> {
    const end = this.#now + maxMs;
    let done = false;
    const finished = Promise.resolve(until).then(
      (value) => {
        done = true;
        return { value };
      },
      (error: unknown) => {
        done = true;
        return { error };
      },
    );
    for (;;) {
      await this.#settle();
      if (done) break;
      if (!this.#fireNext(end)) {
        throw new Error(
          this.timers === 0
            ? "The simulated world stands still: no timer is set and what was waited for did not happen"
            : `The simulated world went on for ${maxMs} ms and what was waited for did not happen`,
        );
      }
    }
    const result = await finished;
    if ("error" in result) throw result.error;
    return result.value;
  }

  /**
   * Lets `ms` of simulated time pass.
   *
   * @throws {Error} if timers fire endlessly at one instant.
   */
  async pass(ms: number): Promise<void> {
    const end = this.#now + ms;
    for (;;) {
      await this.#settle();
      if (!this.#fireNext(end)) break;
    }
    this.#moveTo(end);
    await this.#settle();
  }

  async #settle(): Promise<void> {
    await settle();
    if (this.#livelock !== undefined) throw this.#livelock;
  }

  #moveTo(at: number): void {
    if (at <= this.#now) return;
    this.#now = at;
    this.#atThisInstant = 0;
  }

  #countAtThisInstant(): void {
    this.#atThisInstant += 1;
    if (this.#atThisInstant <= MAX_AT_ONE_INSTANT) return;
    // Thrown here to end the loop. It is kept, because the loop's code may catch it.
    this.#livelock ??= new Error(
      `The simulated world goes round in a circle: ${MAX_AT_ONE_INSTANT} timers were set or fired at ${this.#now} ms and the clock did not move`,
    );
    throw this.#livelock;
  }

  #fireNext(end: number): boolean {
    this.#moveTo(this.#now + this.#hiddenMs);
    this.#hiddenMs = 0;
    for (;;) {
      const timer = this.#timers[0];
      if (timer === undefined || timer.at > end) return false;
      this.#timers.shift();
      if (timer.cancelled) continue;
      this.#moveTo(timer.at);
      this.#countAtThisInstant();
      timer.fn();
      return true;
    }
  }
}
