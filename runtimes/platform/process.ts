/**
 * The Platform of runtimes that are ordinary processes. Bun, Deno and Node share it.
 *
 * @module
 */
import { AsyncLocalStorage } from "node:async_hooks";
import process from "node:process";
import { setImmediate } from "node:timers";
import type { Platform, PlatformLimits } from "../../src/platform.ts";
import { containRejections } from "./process/contain_rejections.ts";
import { productionSign } from "./process/deployment.ts";
import { shareVercelToken } from "./process/vercel_token.ts";
import { registerBuffer } from "./shared/buffer_class.ts";
import { consoleLog } from "./shared/console_log.ts";
import { emptyContext } from "./shared/empty_context.ts";
import { LONGEST_TIMEOUT_MS, setTimer } from "./shared/long_timer.ts";
import { registerProxyCheck } from "./shared/proxy_check.ts";

/**
 * How soon after the first signal a second one is ignored as its copy, in milliseconds. On Ctrl-C the
 * terminal signals every process of a command, and `npm run` forwards the signal as well.
 */
const COPY_WITHIN_MS = 250;

const asyncContext = new AsyncLocalStorage<unknown>();

const STOP_SIGNALS = { SIGTERM: 15, SIGINT: 2 } as const;
type StopSignal = keyof typeof STOP_SIGNALS;

interface ProcessPlatformOptions {
  readonly name: string;
  /** The most connections that the runtime's `fetch` opens at a time. */
  readonly connections: number;
  readonly openWebSocket: Platform["openWebSocket"];
  readonly onReload?: Platform["onReload"];
}

/**
 * Returns the Platform of this process.
 *
 * The first SIGTERM or SIGINT calls the functions registered with `onStop`. A second one ends the process at
 * once, with exit code 143 or 130. Without a registered function, signals keep their default effect.
 */
export function processPlatform(options: ProcessPlatformOptions): Platform {
  registerBuffer();
  registerProxyCheck();
  const stops = new StopSignals();
  const kept = new KeptAlive();
  const platform: Platform = Object.freeze<Platform>({
    name: options.name,
    now: () => performance.now(),
    wallNow: () => Date.now(),
    setTimer,
    defer,
    random: () => Math.random(),
    randomId: () => crypto.randomUUID(),
    fetch: (input, init) => fetch(input, init),
    openWebSocket: options.openWebSocket,
    keepAlive: (promise) => kept.add(promise),
    onStop: (fn) => stops.add(fn),
    onReload: options.onReload,
    log: consoleLog,
    limits: Object.freeze<PlatformLimits>({
      wallMs: Number.POSITIVE_INFINITY,
      cpuMs: Number.POSITIVE_INFINITY,
      requests: Number.POSITIVE_INFINITY,
      connections: options.connections,
    }),
    asyncContext,
    emptyContext(marked) {
      shareVercelToken();
      return emptyContext(marked);
    },
    containRejections: containRejections(setImmediate),
    inspect: async () => (await import("./process/inspect.ts")).inspectProcess(platform),
    productionSign,
    clockStopsDuringCpu: false,
  });
  return platform;
}

/** Calls the registered functions at a stop signal. Listens for signals only while there are some. */
class StopSignals {
  #fns: ((reason: string) => void)[] = [];
  #first: { readonly signal: StopSignal; readonly at: number } | undefined;
  readonly #onSignal = (signal: StopSignal) => {
    const now = performance.now();
    if (this.#first !== undefined) {
      if (signal === this.#first.signal && now - this.#first.at < COPY_WITHIN_MS) return;
      process.exit(128 + STOP_SIGNALS[signal]);
    }
    this.#first = { signal, at: now };
    for (const fn of this.#fns) fn(signal);
  };
  /** Deno 2.5 passes no signal's name to a listener. */
  readonly #listeners = (Object.keys(STOP_SIGNALS) as StopSignal[]).map(
    (signal) => [signal, () => this.#onSignal(signal)] as const,
  );

  add(fn: (reason: string) => void): () => void {
    if (this.#fns.length === 0) this.#listen(true);
    this.#fns = [...this.#fns, fn];
    let there = true;
    return () => {
      if (!there) return;
      there = false;
      this.#fns = this.#fns.filter((other) => other !== fn);
      if (this.#fns.length === 0) this.#listen(false);
    };
  }

  #listen(on: boolean): void {
    for (const [signal, listener] of this.#listeners) {
      if (on) process.on(signal, listener);
      else process.off(signal, listener);
    }
  }
}

/** Keeps the process alive while promises are pending. A pending promise alone does not. */
class KeptAlive {
  #pending = 0;
  #hold: ReturnType<typeof setInterval> | undefined;

  add(promise: Promise<unknown>): void {
    this.#pending += 1;
    this.#hold ??= setInterval(() => {}, LONGEST_TIMEOUT_MS);
    const settled = () => {
      this.#pending -= 1;
      if (this.#pending > 0) return;
      clearInterval(this.#hold);
      this.#hold = undefined;
    };
    promise.then(settled, settled);
  }
}

const deferred: (() => void)[] = [];

/** Calls all waiting functions in one tick. Runs that go on together then share their next save. */
function defer(fn: () => void): void {
  if (deferred.push(fn) > 1) return;
  setImmediate(() => {
    for (const one of deferred.splice(0)) one();
  });
}
