/**
 * Looks up single jobs, cancels them, runs them now, and waits for their results.
 *
 * @module
 */

import * as v from "valibot";
import type { Broker, BrokerQueue, JobState, PeekedJob } from "../broker.ts";
import type { QueueName } from "../define/enqueue_options.ts";
import { readResult } from "../define/result.ts";
import { type JobNote, readSaved } from "../define/saved.ts";
import {
  JobFailedError,
  type JobFailure,
  NotSupportedError,
  QueueAbsentError,
  ResultLostError,
  UnknownJobError,
} from "../errors.ts";
import { type GroupTies, shownHeaders, tiesOf } from "../groups/headers.ts";
import { storedId } from "../names.ts";
import type { Platform } from "../platform.ts";
import { withDeadline } from "../util/async.ts";
import { type Duration, inMilliseconds } from "../util/duration.ts";
import { milliseconds, options, SIGNAL, validate } from "../util/validate.ts";
import { type WaitDetails, waitDetailsOf } from "../waits/details.ts";
import { type Signalled, sendSignal, unknownReceiver } from "../waits/signal.ts";
import { withShownIds } from "./peek.ts";
import { waitForEnd } from "./wait_for_end.ts";

/** A job with all that is known of it. Times are Unix milliseconds. */
export interface JobDetails
  extends Omit<PeekedJob, "error" | "result" | "saved" | "signals">,
    GroupTies,
    WaitDetails {
  readonly queue: string;
  /** Why the last attempt failed. Unset if the job is done. */
  readonly failure?: JobFailure | undefined;
  /** Why about ten attempts before it failed, oldest first, without stacks. Unset if there were none. */
  readonly failures?: readonly JobFailure[];
  /** The last value that its handler gave to `job.progress`. */
  readonly progress?: unknown;
  readonly notes: readonly JobNote[];
  /** The results of its finished steps, by name. */
  readonly steps: Readonly<Record<string, unknown>>;
  /** The value that its handler returned, if the queue keeps finished jobs. */
  readonly result?: unknown;
  /** Why that value could not be kept. */
  readonly resultLost?: string;
}

export interface ResultOptions {
  /** How long to wait for the job's end, in milliseconds. Default 30,000. */
  readonly timeoutMs?: number | undefined;
  /** `timeoutMs` as a duration, such as `"2m"`. */
  readonly timeout?: Duration | undefined;
  /** Ends the wait. The call then throws the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

const RESULT = options({
  timeoutMs: v.optional(milliseconds(1), 30_000),
  signal: v.optional(SIGNAL),
});

/** Finds and changes single jobs. */
export class SingleJobs {
  readonly #broker: Broker;
  readonly #platform: Platform;
  readonly #requestTimeoutMs: number;
  readonly #openQueue: (queue: QueueName) => Promise<BrokerQueue>;

  constructor(
    broker: Broker,
    platform: Platform,
    requestTimeoutMs: number,
    openQueue: (queue: QueueName) => Promise<BrokerQueue>,
  ) {
    this.#broker = broker;
    this.#platform = platform;
    this.#requestTimeoutMs = requestTimeoutMs;
    this.#openQueue = openQueue;
  }

  async find(queue: QueueName, id: string): Promise<JobDetails | undefined> {
    const found = await this.#call(queue, "find", (opened) => opened.find?.(storedId(id)));
    return found && detailsOf(queue.name, found);
  }

  cancel(queue: QueueName, id: string): Promise<JobState | undefined> {
    return this.#call(queue, "cancel", (opened) => opened.cancel?.(storedId(id)));
  }

  runNow(queue: QueueName, id: string): Promise<JobState | undefined> {
    return this.#call(queue, "runNow", (opened) => opened.runNow?.(storedId(id)));
  }

  async signal(queue: QueueName, id: string, name: string, value: unknown): Promise<Signalled> {
    if (!this.#broker.capabilities.has("signals")) throw notSupported(this.#broker.name, "signal");
    try {
      return await this.#call(queue, "signal", (opened) => sendSignal(opened, id, name, value));
    } catch (error) {
      throw error instanceof QueueAbsentError ? unknownReceiver(queue.name, id) : error;
    }
  }

  async result(queue: QueueName, id: string, given: ResultOptions): Promise<unknown> {
    const purpose = `for the result of job ${id}`;
    const { timeoutMs, signal } = validate(
      RESULT,
      inMilliseconds(given, { timeout: "timeoutMs" }, purpose),
      purpose,
    );
    if (!this.#broker.capabilities.has("keepDone")) throw notSupported(this.#broker.name, "result");
    const job = await waitForEnd(
      { broker: this.#broker, platform: this.#platform, id, timeoutMs, signal },
      (states) => this.#call(queue, "find", (opened) => opened.find?.(storedId(id), states)),
    );
    if (job === undefined) throw new UnknownJobError(queue.name, id);
    const { failure, result = null, resultLost } = detailsOf(queue.name, job);
    if (job.state === "dead") throw new JobFailedError(id, failure);
    if (resultLost !== undefined) throw new ResultLostError(id, resultLost);
    return result;
  }

  async #call<T>(
    definition: QueueName,
    verb: "find" | "cancel" | "runNow" | "signal",
    call: (queue: BrokerQueue) => Promise<T> | undefined,
  ): Promise<T> {
    const queue = await this.#openQueue(definition);
    const reply = call(queue);
    if (reply === undefined) throw notSupported(this.#broker.name, verb);
    // An adapter may need several requests.
    return withDeadline(this.#platform, this.#requestTimeoutMs * 4, this.#broker.name, verb, reply);
  }
}

function notSupported(broker: string, verb: string): NotSupportedError {
  return new NotSupportedError(`The ${broker} broker does not support ${verb}. Use another broker`);
}

/** Returns a job with what its handler saved. */
export function detailsOf(queue: string, job: PeekedJob): JobDetails {
  const { error, result, saved, signals: _, ...rest } = withShownIds(job);
  const { steps = {}, notes = [], progress, failure, failures: earlier = [] } = readSaved(saved);
  // The engine knows why a job is dead, even where nothing could be saved.
  const known =
    failure ??
    (error === undefined ? undefined : { message: error, attempt: job.attempts, at: job.diedAt ?? 0 });
  const isDone = job.state === "done";
  const failures =
    isDone && failure
      ? [...earlier, { attempt: failure.attempt, at: failure.at, message: failure.message }]
      : earlier;
  return {
    ...rest,
    ...tiesOf(job.headers),
    ...waitDetailsOf(job),
    headers: shownHeaders(job.headers),
    queue,
    steps,
    notes,
    ...(progress === undefined ? {} : { progress }),
    ...(known === undefined || isDone ? {} : { failure: known }),
    ...(failures.length === 0 ? {} : { failures }),
    ...(result === undefined ? {} : readResult(result)),
  };
}
