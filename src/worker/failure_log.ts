/**
 * Logs what goes wrong in a worker, one line for each failure.
 *
 * @module
 */

import { BrokerRefusedError, stackOf } from "../errors.ts";
import type { LogSink } from "../log.ts";
import type { Platform } from "../platform.ts";
import { ignoreRejection } from "../util/async.ts";
import { measuredDuration } from "../util/duration_text.ts";
import type { EddyEvent, EventListener } from "./events.ts";

/** The shortest time between two lines about a queue's failing broker, in milliseconds. */
const EVERY_MS = 5_000;
/** The most characters of a logged stack. */
const MAX_STACK_LENGTH = 10_000;

/** The log's state for a failing broker. Kept after it recovers, so a flapping one is not logged often. */
interface Trouble {
  readonly loggedAt: number;
  isFailing: boolean;
  /** Failures since then that were not logged. */
  unlogged: number;
}

/** Logs failed jobs, retries, dead letters, lost leases, blocked event loops and broker errors. */
export class FailureLog {
  readonly #platform: Pick<Platform, "now">;
  readonly #log: LogSink;
  readonly #trouble = new Map<string, Trouble>();
  #isRefused = false;

  constructor(platform: Pick<Platform, "now">, log: LogSink) {
    this.#platform = platform;
    this.#log = (level, message, fields) => ignoreRejection(log(level, message, fields));
  }

  readonly listener: EventListener = (event) => {
    switch (event.type) {
      case "finished":
        return this.#finished(event);
      case "lost":
        return this.#log("warn", "The lease was lost; the job may run again", {
          queue: event.queue,
          job: event.jobId,
          started: event.started,
        });
      case "cancelled":
        return this.#log("info", "The job was cancelled", { queue: event.queue, job: event.jobId });
      case "expired":
        return this.#log("warn", "The job expired before it could start, and was dropped", {
          queue: event.queue,
          job: event.jobId,
        });
      case "blocked":
        return this.#log(
          "warn",
          "The event loop was blocked, so leases could not be renewed. Compute in a thread or in smaller steps, or raise lease",
          {
            queue: event.queue,
            job: event.jobId,
            blockedMs: Math.round(event.blockedMs),
            leaseMs: event.leaseMs,
          },
        );
      case "abandoned":
        return this.#log("warn", "A handler ignored its abort signal and was abandoned", {
          queue: event.queue,
          job: event.jobId,
        });
      case "lastChance":
        return this.#log("warn", "A job whose worker vanished runs alone this time", {
          queue: event.queue,
          job: event.jobId,
        });
      case "refused":
        return this.#refused(event);
      case "brokerError":
        return event.error instanceof BrokerRefusedError ? this.#refused(event) : this.#brokerFailed(event);
    }
  };

  #finished(event: EddyEvent & { type: "finished" }): void {
    if (event.verdict !== "retry" && event.verdict !== "dead") return;
    const stack = event.error && stackOf(event.error);
    const { triedMs } = event;
    const fields = {
      queue: event.queue,
      job: event.jobId,
      attempt: event.attempt,
      ms: Math.round(event.ranMs),
      ...(triedMs === undefined
        ? {}
        : { tried: `${event.attempt} attempts in ${measuredDuration(triedMs)}` }),
      ...(event.retryInMs === undefined ? {} : { retryInMs: Math.round(event.retryInMs) }),
      ...(event.reason === undefined ? {} : { error: event.reason }),
      ...(stack === undefined ? {} : { stack: stack.slice(0, MAX_STACK_LENGTH) }),
    };
    if (event.verdict === "dead") this.#log("error", "The job is now a dead letter", fields);
    else if (event.asked === true) this.#log("info", "The handler asked for a retry", fields);
    else if (event.reason !== undefined) this.#log("warn", "The job failed and will be tried again", fields);
  }

  /** The first refusal ends the worker. Other queues get the same one. */
  #refused({ queue, error }: { readonly queue: string; readonly error: Error }): void {
    if (this.#isRefused) return;
    this.#isRefused = true;
    this.#log("error", "The broker refused the worker", { queue, error: error.message });
  }

  #brokerFailed({ queue, verb, error, retryInMs }: EddyEvent & { type: "brokerError" }): void {
    const now = this.#platform.now();
    const last = this.#trouble.get(queue);
    if (last !== undefined && now - last.loggedAt < EVERY_MS) {
      last.unlogged += 1;
      return;
    }
    this.#trouble.set(queue, { loggedAt: now, isFailing: true, unlogged: 0 });
    this.#log("warn", "The broker failed; retrying", {
      queue,
      verb,
      error: error.message,
      ...(retryInMs === undefined ? {} : { retryInMs: Math.round(retryInMs) }),
      ...(last === undefined || last.unlogged === 0 ? {} : { unloggedFailures: last.unlogged }),
    });
  }

  /** Call when the requests that failed work again. */
  brokerRecovered(queue: string): void {
    const trouble = this.#trouble.get(queue);
    if (trouble === undefined || !trouble.isFailing) return;
    trouble.isFailing = false;
    this.#log("info", "The broker works again", { queue });
  }
}
