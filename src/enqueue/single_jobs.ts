/**
 * Looks up single jobs, cancels them, runs them now, and waits for their results.
 *
 * @module
 */

import * as v from "valibot";
import type { Broker, BrokerQueue, JobState, PeekedJob } from "../broker.ts";
import type { QueueName } from "../define/enqueue_options.ts";
import { type JobNote, readSaved } from "../define/saved.ts";
import {
  BrokerError,
  BrokerRefusedError,
  JobFailedError,
  type JobFailure,
  NotSupportedError,
  ResultTimeoutError,
  UnknownJobError,
} from "../errors.ts";
import { type GroupTies, tiesOf, withoutTies } from "../groups/headers.ts";
import type { Platform } from "../platform.ts";
import { withDeadline } from "../util/async.ts";
import { milliseconds, options, SIGNAL, validate } from "../util/validate.ts";

/** A job with all that is known of it. Times are Unix milliseconds. */
export interface JobDetails extends Omit<PeekedJob, "error" | "result" | "saved">, GroupTies {
  readonly queue: string;
  /** Why the last attempt failed. */
  readonly failure?: JobFailure | undefined;
  /** Why up to ten attempts before it failed, oldest first, without stacks. Unset if there were none. */
  readonly failures?: readonly JobFailure[];
  /** The last value that its handler gave to `job.progress`. */
  readonly progress?: unknown;
  readonly notes: readonly JobNote[];
  /** The results of its finished steps, by name. */
  readonly steps: Readonly<Record<string, unknown>>;
  /** The value that its handler returned, if the queue keeps finished jobs. */
  readonly result?: unknown;
}

export interface ResultOptions {
  /** How long to wait for the job's end, in milliseconds. Default 30,000. */
  readonly timeoutMs?: number | undefined;
  /** Ends the wait. The call then throws the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

const RESULT = options({
  timeoutMs: v.optional(milliseconds(1), 30_000),
  signal: v.optional(SIGNAL),
});

const ENDED: readonly JobState[] = ["done", "dead"];
/** The first and the longest pause between two looks for a result, in milliseconds. */
const FIRST_PAUSE_MS = 20;
const LONGEST_PAUSE_MS = 1_000;
/**
 * After so many polls without a result, the whole queue is searched for the job, to notice a wrong id. That
 * happens once, because it can take long in a queue without an index.
 */
const POLLS_BEFORE_SEARCH = 10;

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
    const found = await this.#call(queue, "find", (opened) => opened.find?.(id));
    return found && detailsOf(queue.name, found);
  }

  cancel(queue: QueueName, id: string): Promise<JobState | undefined> {
    return this.#call(queue, "cancel", (opened) => opened.cancel?.(id));
  }

  runNow(queue: QueueName, id: string): Promise<JobState | undefined> {
    return this.#call(queue, "runNow", (opened) => opened.runNow?.(id));
  }

  async result(queue: QueueName, id: string, given: ResultOptions): Promise<unknown> {
    const { timeoutMs, signal } = validate(RESULT, given, `for the result of job ${id}`);
    if (!this.#broker.capabilities.has("keepDone")) throw notSupported(this.#broker.name, "result");
    const platform = this.#platform;
    const giveUpAt = platform.now() + timeoutMs;
    let cause: unknown;
    let misses = 0;
    let pauseMs = FIRST_PAUSE_MS;
    for (let poll = 1; ; poll += 1) {
      signal?.throwIfAborted();
      const isSearch = misses > 0 || poll === POLLS_BEFORE_SEARCH;
      const find = (states?: readonly JobState[]) => {
        const finding = this.#call(queue, "find", (opened) => opened.find?.(id, states));
        const leftMs = Math.max(1, giveUpAt - platform.now());
        return withDeadline(platform, leftMs, this.#broker.name, "find", finding);
      };
      try {
        let found = await find(isSearch ? undefined : ENDED);
        // It may be an older job with this id. `find` prefers one that has not ended, then a dead letter.
        if (found !== undefined && !isSearch) found = await find();
        if (found?.state === "dead") {
          const done = await find(["done"]);
          if ((done?.doneAt ?? 0) > (found.diedAt ?? 0)) found = done;
        }
        if (found?.state === "done") return JSON.parse(found.result ?? "null");
        if (found?.state === "dead") throw new JobFailedError(id, detailsOf(queue.name, found).failure);
        misses = isSearch && found === undefined ? misses + 1 : 0;
        // One search can miss a job that a worker moves meanwhile.
        if (misses === 2) throw new UnknownJobError(queue.name, id);
        cause = undefined;
      } catch (error) {
        if (!(error instanceof BrokerError) || error instanceof BrokerRefusedError) throw error;
        cause = error;
      }
      const leftMs = giveUpAt - platform.now();
      if (leftMs <= 0) throw new ResultTimeoutError(id, timeoutMs, { cause });
      await new Promise<void>((resolve) => {
        platform.setTimer(Math.min(pauseMs, leftMs), resolve);
      });
      pauseMs = Math.min(pauseMs * 1.5, LONGEST_PAUSE_MS);
    }
  }

  async #call<T>(
    definition: QueueName,
    verb: "find" | "cancel" | "runNow",
    call: (queue: BrokerQueue) => Promise<T> | undefined,
  ): Promise<T> {
    const queue = await this.#openQueue(definition);
    const reply = call(queue);
    if (reply === undefined) throw notSupported(this.#broker.name, verb);
    // Finding a job in a long queue takes several requests.
    return withDeadline(this.#platform, this.#requestTimeoutMs * 4, this.#broker.name, verb, reply);
  }
}

function notSupported(broker: string, verb: string): NotSupportedError {
  return new NotSupportedError(`The ${broker} broker does not support ${verb}. Use another broker`);
}

/** Returns a job with what its handler saved. */
export function detailsOf(queue: string, job: PeekedJob): JobDetails {
  const { error, result, saved, ...rest } = job;
  const { steps = {}, notes = [], progress, failure, failures } = readSaved(saved);
  // The engine knows why a job is dead, even where nothing could be saved.
  const known =
    failure ??
    (error === undefined ? undefined : { message: error, attempt: job.attempts, at: job.diedAt ?? 0 });
  return {
    ...rest,
    ...tiesOf(job.headers),
    headers: withoutTies(job.headers),
    queue,
    steps,
    notes,
    ...(progress === undefined ? {} : { progress }),
    ...(known === undefined ? {} : { failure: known }),
    ...(failures === undefined ? {} : { failures }),
    ...(result === undefined ? {} : { result: JSON.parse(result) as unknown }),
  };
}
