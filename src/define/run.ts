/**
 * A run as its workflow sees it. `docs/guide/workflows.md` has the rules.
 *
 * @module
 */

import type { Log } from "../log.ts";
import type { Duration } from "../util/duration.ts";
import type { BackoffFunction, BackoffOptions } from "./backoff_options.ts";
import type { WithContext } from "./context.ts";
import type { EnqueueOptions, QueueRef } from "./enqueue_options.ts";
import type { Job } from "./job.ts";
import type { JobResult, Returning } from "./result_type.ts";
import type { SignalName, WaitOptions } from "./wait_options.ts";

/**
 * One attempt of a step or an undo, as its function receives it. Take the app's `context` from here: a run
 * that reads `run.context` is replayed after each wait.
 */
export interface Step extends WithContext {
  /**
   * Aborted when the attempt must stop. Pass it on to everything that the step waits for. If a step has
   * taken it and the worker is interrupted, the step runs again, even if it returns.
   */
  readonly signal: AbortSignal;
  /** 1 for the first attempt. */
  readonly attempt: number;
  /** The same in every attempt of this step, and different for all other steps. Give it to other services. */
  readonly idempotencyKey: string;
  /** Pauses the run's key, like {@linkcode Job.pauseKey}. Later steps wait, but undos can still run. */
  readonly pauseKey: Job["pauseKey"];
}

/** The options that a step leaves out are those of its workflow. */
export interface RunStepOptions<T = unknown> {
  /** How often the step runs before its error is thrown. */
  readonly maxAttempts?: number | undefined;
  /** The delay before its next attempt. */
  readonly backoff?: BackoffOptions | BackoffFunction | undefined;
  /** The longest time of one attempt. */
  readonly timeout?: Duration | undefined;
  /**
   * Takes back the step's work if the run fails, is cancelled or passes its deadline. It runs as a step, with
   * the workflow's attempts and timeout.
   */
  readonly undo?: ((value: T, step: Step) => unknown) | undefined;
  /** True to keep the step's value out of `find`, the dashboard and `eddy job`. The journal still has it. */
  readonly hidden?: boolean | undefined;
}

export interface RunInvokeOptions<Result = unknown>
  extends WaitOptions,
    Omit<EnqueueOptions, "id" | "unique" | "maxDelay"> {
  /** Takes back the work of a child that has finished, like a step's `undo`. */
  readonly undo?: RunStepOptions<Result>["undo"];
}

/** The winner of a race between named calls. */
export type RaceWinner<Calls> = {
  [Name in keyof Calls]: { readonly winner: Name; readonly value: Awaited<Calls[Name]> };
}[keyof Calls];

export interface Run<Body = unknown, Input = Body>
  extends Pick<Job<Body>, "id" | "queue" | "body" | "key" | "headers" | "enqueuedAt" | "group" | "context"> {
  /** The tags that it was enqueued with. */
  readonly tags: readonly string[];
  /** Writes each line once, to the worker's log and, except for `debug`, to the run's page. */
  readonly log: Log;
  /**
   * Runs a function until it succeeds or has no attempt left, and stores its value.
   *
   * @throws {StepError} after the last attempt, or at once after a `PermanentError`.
   */
  step<T = never>(
    // Without that default, TypeScript checks a typed `undo` against `unknown` before it infers `T`.
    name: string,
    work: (step: Step) => T | PromiseLike<T>,
    options?: RunStepOptions<NoInfer<T>>,
  ): Promise<T>;
  /** Waits for a duration such as `"3 days"`, or until a date. */
  sleep(name: string, duration: Duration | Date): Promise<void>;
  /**
   * Waits for the signal with this name, and returns its value. A signal that came earlier counts. Returns
   * undefined after the timeout. A run receives each name once. The value's type is not checked.
   */
  waitFor<T = unknown>(name: SignalName<T>): Promise<T>;
  waitFor<T = unknown>(name: SignalName<T>, options: WaitOptions): Promise<T | undefined>;
  /**
   * Returns the oldest unread message with this name, or waits for one. Returns undefined after the timeout.
   * `jobs.send` sends them. The value's type is not checked.
   */
  receive<T = unknown>(name: SignalName<T>): Promise<T>;
  receive<T = unknown>(name: SignalName<T>, options: WaitOptions): Promise<T | undefined>;
  /**
   * Starts a child, which may be a run or a plain job, and returns its result. The child is cancelled after the
   * timeout, and if this run fails or is cancelled.
   *
   * @throws {ChildFailedError} if the child failed, was cancelled, expired or timed out.
   * @throws {ResultLostError} if its result is too large to pass on, and it has no record.
   * @throws {StepError} if the body does not fit the queue's schema.
   */
  invoke<ChildInput, Result>(
    name: string,
    queue: QueueRef<ChildInput> & Returning<Result>,
    body: NoInfer<ChildInput>,
    options?: RunInvokeOptions<NoInfer<JobResult<Result>>>,
  ): Promise<JobResult<Result>>;
  /**
   * Enqueues a job once, and returns its id. The job stays, however the run ends.
   *
   * @throws {StepError} if the body does not fit the queue's schema.
   */
  enqueue<JobInput>(
    queue: QueueRef<JobInput>,
    body: NoInfer<JobInput>,
    options?: EnqueueOptions,
  ): Promise<string>;
  /**
   * Like `Promise.race` for calls of this run, but closes the losers. Their steps are aborted, their children
   * are cancelled, their finished work is undone, and their signals and messages stay for later waits. Do not
   * await a loser.
   */
  race<const Calls extends readonly Promise<unknown>[]>(calls: Calls): Promise<Awaited<Calls[number]>>;
  /** The same with a name for each call, to tell which one has won. */
  race<Calls extends Record<string, Promise<unknown>>>(calls: Calls): Promise<RaceWinner<Calls>>;
  /**
   * Returns when the function got its last outcome, or else when the run began, in Unix milliseconds. Unlike
   * `Date.now()`, it is the same in every replay. A step and its undo get its value at the step's call.
   */
  now(): number;
  /** Marks a change of the code. False for runs that were already past this place, and true for all others. */
  changed(name: string): boolean;
  /** Starts the function again with this body and an empty journal. Write `return run.continue(body)`. */
  continue(body: Input): Promise<never>;
  /** Saves how far the run is, as any JSON value. */
  progress(value: unknown): void;
  /**
   * Adds text or a JSON value to the run's stream, which a browser can follow. Whatever a failed attempt has
   * written is removed.
   *
   * @throws {TooLargeError} if the running steps have written 250,000 characters.
   */
  write(content: string | number | boolean | object | null): void;
}
