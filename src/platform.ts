/**
 * The Platform port: the runtime behind its shim. The core reads no clock, timer, randomness, environment or
 * fetch but this one's, so the same source runs on every runtime, and under a simulated clock in the tests.
 *
 * @module
 */
import type { Finding } from "./diagnostics.ts";
import type { LogSink } from "./log.ts";

/** Ends a timer; ending one that has fired, or twice, does nothing. */
export type CancelTimer = () => void;

/** The limits of one invocation. `Infinity` if the platform has no limit. */
export interface PlatformLimits {
  /** Wall time, in milliseconds. */
  readonly wallMs: number;
  /** Processor time, in milliseconds. It limits the number of jobs in a drain. */
  readonly cpuMs: number;
  /** Requests the invocation may make (Workers calls them subrequests). */
  readonly requests: number;
  /** Requests that may wait for a response at the same time. Handlers get all but one. */
  readonly connections: number;
}

type Fetch = (input: string | URL | Request, init?: RequestInit) => Promise<Response>;

/** Decides when and whether a request is passed to `send`. */
export type FetchInterceptor = (send: Fetch, ...request: Parameters<Fetch>) => Promise<Response>;

/** @internal */
export interface HandlerInterceptor extends FetchInterceptor {
  /** Takes the requests that the handler makes through `jobs`. They use the connection of the broker. */
  toBroker?: FetchInterceptor;
}

/** Lets a drain see the requests that handlers make without `job.fetch`, for example through an SDK. */
export interface RequestMeter {
  /**
   * Calls `run`. Each call of the global `fetch` that results from it, now or later, goes through the
   * interceptor. With `undefined` it goes through none.
   */
  intercept<T>(interceptor: FetchInterceptor | undefined, run: () => T): T;
  /** True if an error says that the invocation has no request left. Never throws. */
  isLimitError(error: unknown): boolean;
}

/** Holds a value that follows asynchronous calls. `AsyncLocalStorage` is one. */
export interface AsyncContext {
  run<T>(value: unknown, run: () => T): T;
  getStore(): unknown;
}

/** Calls `run` in another async context: at once, or else in a microtask. */
export type InContext = <T>(run: () => T | Promise<T>) => T | Promise<T>;

export interface Platform {
  /** The runtime's name, such as `"bun"`, `"deno"`, `"node"`, `"workers"` or `"simulated"`. */
  readonly name: string;
  /** Milliseconds on a clock that never goes back. Its zero means nothing. */
  now(): number;
  /** Unix milliseconds. */
  wallNow(): number;
  /**
   * Calls `fn` once, after `ms` milliseconds. Under load it may be later, and a runtime that
   * was busy may fire early by its own clock: a callback that depends on the time must check `now()` again.
   */
  setTimer(ms: number, fn: () => void): CancelTimer;
  /** Calls `fn` in a later tick of the event loop, sooner than a timer would. Default: a timer of 0 ms. */
  readonly defer?: ((fn: () => void) => void) | undefined;
  /** A number in [0, 1). */
  random(): number;
  /** A new id of printable ASCII, unique among all workers. */
  randomId(): string;
  fetch(input: string | URL | Request, init?: RequestInit): Promise<Response>;
  /** Opens a socket for NATS. Its binary messages must not arrive as Blobs. */
  openWebSocket(url: string): WebSocket;
  /** Asks the runtime to stay alive until the promise settles (`waitUntil`). Never rejects, never throws. */
  keepAlive(promise: Promise<unknown>): void;
  /**
   * Calls `fn` when the runtime is asked to end (SIGTERM, SIGINT); never on runtimes without such a thing.
   * Answers a function that takes it back.
   */
  onStop(fn: (reason: string) => void): () => void;
  /** Calls `fn` when a hot reload has replaced the program's code. Returns a function that removes it. */
  readonly onReload?: ((fn: () => void) => () => void) | undefined;
  /** Prints log lines where no `log` is given. Without it they are dropped. */
  readonly log?: LogSink;
  readonly limits: PlatformLimits;
  /** @internal True if the host ends the invocation after `limits.wallMs`. Else that is only assumed. */
  readonly endsAtWallMs?: boolean | undefined;
  /** Present if the platform itself limits the requests of an invocation. */
  readonly requestMeter?: RequestMeter | undefined;
  /** @internal Returns how many of `limits.requests` the whole invocation has made, as far as that is known. */
  readonly invocationRequests?: (() => number) | undefined;
  /** Tells a run's parallel steps apart, and an undo from other code. */
  readonly asyncContext?: AsyncContext | undefined;
  /**
   * Returns a context in which no `AsyncLocalStorage` has a value. Each worker and drain asks once, and calls
   * its handlers and listeners there. `marked` adds values of Eddy's own to that context.
   */
  readonly emptyContext?: ((marked?: InContext) => Promise<InContext>) | undefined;
  /**
   * Calls `run` in a task of its own, and resolves after that task's microtasks. The rejections that they
   * leave unhandled go to `report`, and not to the process.
   */
  readonly containRejections?:
    | ((run: () => void, report: (reason: unknown) => void) => Promise<void>)
    | undefined;
  /** @internal Checks the runtime and its host, for `eddy doctor`. */
  readonly inspect?: (() => Promise<readonly Finding[]>) | undefined;
  /** @internal Returns why the process, or on Workers this request, counts as production. Else undefined. */
  readonly productionSign?: ((request?: Request) => string | undefined) | undefined;
  /** True where the clock stands still while code computes and moves only at I/O (Workers in production). */
  readonly clockStopsDuringCpu: boolean;
}
