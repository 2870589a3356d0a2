/**
 * Jobs as handlers see them.
 *
 * @module
 */

import type { GroupCounts, Priority } from "../broker.ts";
import type { Log } from "../log.ts";
import type { Duration } from "../util/duration.ts";
import type { WithContext } from "./context.ts";
import type { EnqueueOptions, GroupOptions, JobToEnqueue, QueueRef } from "./enqueue_options.ts";
import type { JobResult, Returning } from "./result_type.ts";
import type { StepResult } from "./step_result.ts";
import type { InvokeOptions, SignalName, StepOptions, WaitOptions } from "./wait_options.ts";

export interface RetryOptions {
  /**
   * The delay before the next attempt, in milliseconds. Default: the queue's `backoff`.
   *
   * @deprecated Use `delay`.
   */
  readonly delayMs?: number | undefined;
  /** How long the job waits, such as `"5m"`. A negative number means now. Default: its backoff. */
  readonly delay?: Duration | undefined;
  /** Why the job is retried. Kept with the dead letter if this was the last attempt. */
  readonly reason?: string;
  /** True if this does not count as an attempt, as when a service asks to come back later. Default false. */
  readonly free?: boolean;
}

/** Is `unknown` for a known type. While `T` depends on a type parameter, no value fits it. */
type UnlessGeneric<T> = T extends never ? T : unknown;

/** One delivery of a job, as its handler receives it. */
export interface Job<Body = unknown> extends WithContext {
  readonly id: string;
  readonly queue: string;
  /** The id of the lease that holds this job. Jobs of one claim share a lease. */
  readonly leaseId: string;
  /** The body, decoded and checked. */
  readonly body: Body;
  /** The body's exact text. Reading it throws a TypeError if the bytes are not UTF-8. */
  readonly text: string;
  /** The body's exact bytes. */
  readonly bytes: Uint8Array;
  /** 1 for the first attempt. */
  readonly attempt: number;
  readonly maxAttempts: number;
  /** True if an earlier worker lost this job while it held it. The work may have been done in part. */
  readonly suspect: boolean;
  /** When the broker accepted the job, in Unix milliseconds. */
  readonly enqueuedAt: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly priority: Priority;
  /** The `key` that the job was enqueued with. */
  readonly key: string | undefined;
  /** For a `whenDone` job: how the members of its group ended. */
  readonly group?: GroupCounts | undefined;
  /**
   * Aborted when the job must stop. The reason is a `LeaseLostError`, a `WorkerStoppedError`, a
   * `JobTimeoutError` or a `JobCancelledError`. Pass it on to everything that the handler waits for. A handler
   * or step that has taken it, and ends after the abort, runs again, even if it caught the error.
   */
  readonly signal: AbortSignal;
  /**
   * When the handler must be done, in Unix milliseconds: its timeout, or the end of the drain. `Infinity` if
   * there is no limit.
   */
  readonly deadline: number;
  readonly log: Log;
  /**
   * Like the global `fetch`, but aborted with {@linkcode Job.signal}. Counts against the request budget of a
   * drain.
   */
  fetch(input: string | URL | Request, init?: RequestInit): Promise<Response>;
  /**
   * Retries the job after the handler has returned. This was one attempt: after the last one the job becomes
   * a dead letter. If `retry` and `deadLetter` are both called, the last call counts.
   *
   * @throws {InvalidOptionError} when an option is unknown, or `delay` is no duration.
   */
  retry(options?: RetryOptions): void;
  /** Makes the job a dead letter after the handler has returned. */
  deadLetter(reason: string): void;
  /**
   * Pauses the whole queue for a time, for all workers, as when a service asks for fewer requests. Jobs that
   * have started go on.
   *
   * @example
   * ```ts
   * await job.pauseQueue({ for: retryAfterMs(response) || "10s" });
   * ```
   *
   * @throws {NotSupportedError} if the broker cannot end a pause by itself.
   * @throws {BrokerError} if the broker cannot be reached.
   */
  pauseQueue(options: { readonly for: Duration } | { readonly forMs: number }): Promise<void>;
  /**
   * Pauses this job's key for all workers, for a time or until it is resumed. Other keys go on, and so do
   * jobs that have started. A pause that ends later stays.
   *
   * @throws {InvalidOptionError} if the job has no key.
   * @throws {NotSupportedError} if the broker has no keys.
   */
  pauseKey(options?: PauseKeyOptions): Promise<void>;
  /**
   * Runs a part of the work once, and saves what it returns. When the job runs again, after a retry, a crash
   * or the end of a drain, the saved result is returned instead. Repeated names are numbered. A step that
   * throws runs again, unless the handler catches its error and goes on to another step. A result that cannot
   * be saved makes the job a dead letter.
   *
   * @throws the reason of {@linkcode Job.signal} if the job must stop, so that no further step starts.
   * @throws {NotSupportedError} if the broker cannot save it.
   * @deprecated Use `run.step` in `queue(…).workflow(…)`.
   */
  step<T>(
    name: string,
    run: (() => T | Promise<T>) & UnlessGeneric<StepResult<T>>,
    options?: StepOptions,
  ): Promise<StepResult<T>>;
  /**
   * For generic code, where TypeScript cannot know how saving changes the result. It also counts as a `T`.
   *
   * @deprecated Use `run.step` in `queue(…).workflow(…)`.
   */
  step<T>(name: string, run: () => T | Promise<T>, options?: StepOptions): Promise<T & StepResult<T>>;
  /**
   * Waits for a duration such as `"3d"`, or until a date. The job holds no slot and uses no attempt.
   * Afterwards the handler runs again from its start, and skips its saved steps. This never throws.
   *
   * @deprecated Use `run.sleep` in `queue(…).workflow(…)`.
   */
  sleep(name: string, duration: Duration | Date): Promise<void>;
  /**
   * Waits like {@linkcode Job.sleep} until `jobs.signal` sends this name, and returns the signal's value.
   * A signal that came earlier counts. Returns undefined after the timeout. The value's type is not checked.
   *
   * @deprecated Use `run.waitFor` in `queue(…).workflow(…)`.
   */
  waitFor<T = unknown>(name: SignalName<T>): Promise<T>;
  /** @deprecated Use `run.waitFor` in `queue(…).workflow(…)`. */
  waitFor<T = unknown>(name: SignalName<T>, options: WaitOptions): Promise<T | undefined>;
  /**
   * Enqueues a child job once, waits for it like {@linkcode Job.sleep}, and returns its result. Cancelling
   * this job cancels the child, and so does the timeout.
   *
   * @throws {ChildFailedError} if the child became a dead letter, was cancelled, expired or timed out.
   * @throws {ResultLostError} if its result is too large, or is no JSON.
   * @throws {InvalidBodyError} if the body does not fit the queue's schema.
   * @deprecated Use `run.invoke` in `queue(…).workflow(…)`.
   */
  invoke<Input, Result>(
    name: string,
    queue: QueueRef<Input> & Returning<Result>,
    body: NoInfer<Input>,
    options?: InvokeOptions,
  ): Promise<JobResult<Result>>;
  /** Saves how far the job is, as any JSON value. It can be looked up while the job runs. */
  progress(value: unknown): void;
  /**
   * Adds text or a JSON value to the job's stream, which a browser can follow. The text of a saved step
   * stays. Other text is replaced when the handler runs again, so nothing shows twice. A job with text or
   * progress is kept for an hour after it is done, unless `keepDone` says otherwise.
   *
   * @throws {TooLargeError} if the job has written 250,000 characters.
   */
  write(content: string | number | boolean | object | null): void;
  /** Saves a line of text with the job. The last 20 can be looked up, also while the job runs. */
  note(text: string): void;
  /**
   * Enqueues a job when this one is done, or begins to wait. If this attempt fails first, the new job never
   * exists, unless a step enqueued it and was saved. Returns its id.
   *
   * @throws as `jobs.enqueue`, and `NotSupportedError` if the broker cannot do both in one step.
   */
  enqueue<Input>(queue: QueueRef<Input>, body: NoInfer<Input>, options?: EnqueueOptions): Promise<string>;
  /** Like {@linkcode Job.enqueue}, for many jobs, and for one that follows when all of them are done. */
  enqueueMany<Input>(
    queue: QueueRef<Input>,
    jobs: readonly JobToEnqueue<NoInfer<Input>>[],
    group?: GroupOptions,
  ): Promise<readonly string[]>;
}

/** Without a time, the pause lasts until the key is resumed. */
export interface PauseKeyOptions {
  /** How long the pause lasts, such as `"10m"`. */
  readonly for?: Duration | undefined;
  /**
   * The same in milliseconds.
   *
   * @deprecated Use `for`.
   */
  readonly forMs?: number | undefined;
}

/** A job as the handler of `handleBatch` receives it. */
export interface BatchJob<Body = unknown, Result = unknown> extends Job<Body> {
  /**
   * Marks this job as done like `ack()`, with a result that is stored as JSON. Without this call, a job's
   * result is `null`, whatever the handler returns.
   *
   * Declare its type with `queue(…).returns<Result>()`.
   */
  ack(result: Result): void;
  /**
   * Marks this job as done, even if the handler then throws, times out or is aborted. It overrides `retry` and
   * `deadLetter`. The broker gets the ack and the job's follow-ups when the batch ends.
   */
  ack(): void;
}
