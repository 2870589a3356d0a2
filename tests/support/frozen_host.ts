/**
 * A serverless host on a virtual clock, with a service that delivers wake-ups. An instance is frozen while no
 * invocation is open: its timers wait until the next one.
 *
 * @module
 */
import { mock } from "bun:test";
import { AsyncLocalStorage } from "node:async_hooks";
import { MemoryBroker } from "../../adapters/memory.ts";
import { createJobs, type Jobs, type JobsOptions } from "../../runtimes/app/mod.ts";
import * as bun from "../../runtimes/platform/bun.ts";
import { type SimulatedOptions, SimulatedPlatform } from "../../runtimes/simulated.ts";
// Loaded now, because the virtual clock would not wait for them.
import "../../src/http/app.ts";
import "../../src/http/dashboard/mod.ts";
import type { Platform } from "../../src/platform.ts";
import type { BudgetOptions } from "../../src/worker/drain/drain.ts";

interface Invocation {
  readonly instance: Instance;
  readonly waitUntil: ((work: Promise<unknown>) => void) | undefined;
}

const current = new AsyncLocalStorage<Invocation>();
const { bunPlatform } = bun;
void mock.module("../../runtimes/platform/bun.ts", () => ({
  bunPlatform: () => current.getStore()?.instance.platform ?? bunPlatform(),
}));

/** Returns the jobs of the instance that serves the current invocation. */
export const currentJobs = () => current.getStore()?.instance.jobs as Jobs;

class Instance {
  open = 0;
  isKilled = false;
  readonly overdue: (() => void)[] = [];
  readonly platform: Platform;
  readonly jobs: Jobs;

  constructor(clock: SimulatedPlatform, options: JobsOptions) {
    const setTimer: Platform["setTimer"] = (ms, fn) => {
      const inContext = AsyncLocalStorage.snapshot();
      let isCancelled = false;
      const fire = () => {
        if (isCancelled || this.isKilled) return;
        if (this.open > 0) inContext(fn);
        else this.overdue.push(fire);
      };
      const cancel = clock.setTimer(ms, fire);
      return () => {
        isCancelled = true;
        cancel();
      };
    };
    const methods = ["now", "wallNow", "random", "randomId", "fetch", "keepAlive", "onStop"] as const;
    const bound = Object.fromEntries(methods.map((name) => [name, clock[name].bind(clock)]));
    this.platform = { ...clock, ...bound, setTimer } as unknown as Platform;
    this.jobs = createJobs(options);
  }
}

export interface FrozenHostOptions extends SimulatedOptions {
  /** Each invocation gets a new instance. */
  readonly isCold?: boolean;
  /** The service drops a wake-up for a time that it was asked for in the last ten minutes, as QStash does. */
  readonly dedupes?: boolean;
  /** The service's clock is ahead by this many milliseconds. */
  readonly earlyMs?: number;
  /** The budget of the drains that the service starts. */
  readonly budget?: BudgetOptions;
  readonly hasWaitUntil?: boolean;
  /** Returns how often to deliver a wake-up. */
  readonly copies?: () => number;
}

export class FrozenHost {
  readonly clock: SimulatedPlatform;
  readonly broker: MemoryBroker;
  /** The times that `wake` was called with, and those of the drains that followed, in seconds from the start. */
  readonly asked: number[] = [];
  readonly woken: number[] = [];
  /** The longest invocation, in milliseconds. */
  longestMs = 0;
  readonly logged: string[] = [];
  readonly #options: FrozenHostOptions;
  readonly #app: (host: FrozenHost) => JobsOptions;
  readonly #askedAt = new Map<number, number>();
  #warm: Instance | undefined;

  constructor(app: (host: FrozenHost) => JobsOptions, options: FrozenHostOptions = {}) {
    this.clock = new SimulatedPlatform(options);
    this.broker = this.newBroker();
    this.#options = options;
    this.#app = app;
  }

  newBroker() {
    return new MemoryBroker({ now: () => this.clock.now(), wallNow: () => this.clock.wallNow() });
  }

  /** Seconds from the start. */
  get seconds() {
    return this.clock.now() / 1_000;
  }

  readonly wake = (at: Date) => {
    const { clock } = this;
    const { earlyMs = 0, budget } = this.#options;
    const inMs = at.getTime() - clock.wallNow();
    this.asked.push((clock.now() + inMs) / 1_000);
    if (this.#options.dedupes && clock.now() < (this.#askedAt.get(+at) ?? -Infinity) + 600_000) return;
    this.#askedAt.set(+at, clock.now());
    for (let copies = this.#options.copies?.() ?? 1; copies > 0; copies--)
      clock.setTimer(Math.max(0, inMs - earlyMs), () => {
        this.woken.push(this.seconds);
        void this.invoke((jobs) => jobs.drain(budget && { budget })).catch((error) =>
          this.logged.push(String(error)),
        );
      });
  };

  /** Serves a request, and returns its response. The instance stays awake for the promises of `waitUntil`. */
  async invoke<T>(route: (jobs: Jobs) => T | Promise<T>): Promise<T> {
    Reflect.set(globalThis, Symbol.for("@vercel/request-context"), { get: () => current.getStore() });
    const instance = (this.#options.isCold ? undefined : this.#warm) ?? this.#newInstance();
    this.#warm = instance;
    const startedAt = this.clock.now();
    const hold = (work: Promise<unknown>) => {
      instance.open += 1;
      void Promise.allSettled([work]).then(() => {
        instance.open -= 1;
        this.longestMs = Math.max(this.longestMs, this.clock.now() - startedAt);
      });
    };
    const invocation = { instance, waitUntil: this.#options.hasWaitUntil === false ? undefined : hold };
    const response = Promise.resolve().then(() => current.run(invocation, () => route(instance.jobs)));
    hold(response);
    for (const fire of instance.overdue.splice(0)) fire();
    return await response;
  }

  /** Like `invoke`, while time passes. */
  request<T>(route: (jobs: Jobs) => T | Promise<T>): Promise<T> {
    return this.clock.run(this.invoke(route));
  }

  pass(seconds: number) {
    return this.clock.pass(seconds * 1_000);
  }

  kill() {
    if (this.#warm) this.#warm.isKilled = true;
    this.#warm = undefined;
  }

  #newInstance() {
    const own = this.#app(this);
    return new Instance(this.clock, {
      ...(own.partitions === undefined && { broker: () => this.broker }),
      wake: this.wake,
      log: (level, message, { error = "" }) => level === "error" && this.logged.push(`${message}: ${error}`),
      ...own,
    });
  }
}
