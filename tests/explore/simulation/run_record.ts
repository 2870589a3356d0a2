/**
 * The record of a job whose handler was called: how it ended, and when it was aborted.
 *
 * @module
 */

import type { Job } from "../../../src/define/job.ts";
import { JobTimeoutError, OutOfBudgetError, WorkerStoppedError } from "../../../src/errors.ts";
import type { ActiveJob } from "../../../src/worker/active_job.ts";
import type { Machine } from "./machine.ts";
import type { QueueModel } from "./model.ts";
import type { Fail } from "./violation.ts";

/** The jobs of the same call, by id. */
export type Run = Map<string, RunRecord>;

export type Ending = "returned" | "threw" | "permanent" | "retry" | "free" | "dead" | "cancelled";

/** Reading `job.signal` here would count as if the handler had taken it. */
const abortOf = (job: Job) => (job as ActiveJob).abortReason;
const couldSeeAbort = (job: Job) => (job as ActiveJob).aborting.couldBeSeen;

export class RunRecord {
  readonly #job: Job;
  readonly #machine: Machine;
  readonly #model: QueueModel;
  readonly #fail: Fail;
  readonly #startedAt: number;
  /** When it started, counted in starts and replies to claims. */
  readonly order: number;
  /** All jobs of the same call. */
  batch: readonly Job[] = [];
  /** The requests that its handler has begun. */
  fetches = 0;
  #looks = false;
  #left = false;
  #abortedAt: number | undefined;
  outcome: Ending | undefined;
  /** True if it threw after the worker's stop had aborted it. */
  interrupted = false;
  /** True if its handler has the signal, and ended after the abort. */
  mustRepeat = false;
  /** True if it exceeded its timeout. */
  #timedOut = false;
  /** True if its handler returned, and could not see an abort until then. */
  succeeded = false;
  /** Called when its handler ends, also if that was abandoned. */
  onEnd: (() => void) | undefined;

  constructor(job: Job, machine: Machine, model: QueueModel, order: number, fail: Fail) {
    this.#job = job;
    this.#machine = machine;
    this.#model = model;
    this.order = order;
    this.#fail = fail;
    this.#startedAt = machine.trueNow();
  }

  /** The handler uses its signal, so the time of its abort is known from now on. */
  look(): AbortSignal {
    const { signal } = this.#job;
    if (this.#looks) return signal;
    this.#looks = true;
    const aborted = () => {
      if (!this.#machine.alive) return;
      this.#abortedAt = this.#machine.trueNow();
      if (signal.reason instanceof JobTimeoutError) this.#timedOut = true;
      if (this.outcome === undefined) this.#checkInTime(this.#abortedAt);
    };
    if (signal.aborted) aborted();
    else signal.addEventListener("abort", aborted);
    return signal;
  }

  /** The loop no longer waits for its handler. */
  left(): void {
    this.#left = true;
  }

  end(outcome: Ending): void {
    // The end of an abandoned handler has no effect.
    if (this.#left) return this.onEnd?.();
    this.outcome = outcome;
    this.succeeded = outcome === "returned" && this.seenAbort === undefined;
    const abort = abortOf(this.#job);
    this.mustRepeat = this.#looks && abort !== undefined && this.batch.length === 1;
    this.interrupted =
      // Another job of the batch was cancelled.
      outcome === "cancelled" || (outcome === "threw" && abort instanceof WorkerStoppedError);
    if (this.#looks && this.#abortedAt === undefined) this.#checkInTime(this.#machine.trueNow());
    this.onEnd?.();
  }

  /** True if its end is a failed attempt. So is an abandoned handler. */
  get failed(): boolean {
    const { outcome } = this;
    return (
      (outcome === "threw" && !this.interrupted) ||
      outcome === "retry" ||
      outcome === "free" ||
      (outcome === undefined && (this.#left || this.hasTimedOut))
    );
  }

  /** True if a drain's budget ended before its handler returned. */
  get wasCutShort(): boolean {
    return (this.outcome !== "returned" || this.seenAbort !== undefined) && this.lacked !== undefined;
  }

  /** The part of a drain's budget whose end has aborted it. */
  get lacked(): OutOfBudgetError["resource"] | undefined {
    return this.batch.map(abortOf).find((reason) => reason instanceof OutOfBudgetError)?.resource;
  }

  /** The reason of an abort that its handler may have caught. */
  get seenAbort(): Error | undefined {
    return this.batch.filter(couldSeeAbort).map(abortOf)[0];
  }

  mayDie(attempt: number, maxAttempts: number): boolean {
    if (this.outcome === "permanent" || this.outcome === "dead") return true;
    return this.failed && attempt >= maxAttempts;
  }

  /** True if its handler is running and was not abandoned. */
  get running(): boolean {
    return !this.#left && this.outcome === undefined;
  }

  describe(): string {
    const end = this.outcome === undefined ? "its handler has not ended" : `its handler ${this.outcome}`;
    return `${end}${this.interrupted ? ", interrupted" : ""}`;
  }

  checkAtEnd(): void {
    if (!this.#machine.alive || this.outcome !== undefined || !this.#looks) return;
    if (this.#abortedAt === undefined) this.#checkInTime(this.#machine.trueNow());
  }

  get hasTimedOut(): boolean {
    return this.#timedOut || abortOf(this.#job) instanceof JobTimeoutError;
  }

  /**
   * The handler must have been aborted or have ended by `at`. The broker must not have delivered its job to
   * others yet.
   */
  #checkInTime(at: number): void {
    const lease = this.#model.leases.get(this.#job.leaseId);
    if (lease === undefined || at <= lease.deadline) return;
    // A frozen machine cannot abort anybody.
    const watchedFrom = Math.max(this.#startedAt, lease.deadline - (lease.deadline - this.#startedAt) / 5);
    if (this.#machine.pausedBetween(Math.min(watchedFrom, lease.deadline - 100), at) > 0) return;
    const slot = [...lease.slots.values()].find((one) => one.job.id === this.#job.id);
    if (slot?.state === "done") return;
    this.#fail(
      "lateAbort",
      `job ${this.#job.id} ran on until ${at}; its lease ${lease.id} ended at ${lease.deadline}`,
    );
  }
}
