/**
 * The jobs that a handler enqueues with `job.enqueue`. They are added with its ack.
 *
 * @module
 */
import type { FollowUp } from "../../broker.ts";
import { TooLargeError } from "../../errors.ts";
import type { Platform } from "../../platform.ts";
import { jobSize } from "../enqueue/new_jobs.ts";
import { type StepRecord, toSavedFollowUp } from "../saved.ts";
import { CallPromise } from "./call_promise.ts";

/** The most jobs, and bytes of their bodies, that one job may enqueue with its ack. */
const MAX_FOLLOW_UPS = 1_000;
const MAX_FOLLOW_UP_BYTES = 250_000;

/** A follow-up, and the `order` of the last step that had returned when it was enqueued. */
export type PlacedFollowUp = readonly [after: number, followUp: FollowUp];

type Failed = { readonly error: unknown } | undefined;

/** The follow-ups of the handler itself, or of one step's function. */
export class Enqueuer {
  readonly placed: PlacedFollowUp[] = [];
  /** The calls of `job.enqueue`. Each `ended` resolves to the error, if there is one. */
  readonly #calls: { readonly promise: CallPromise<unknown>; readonly ended: Promise<Failed> }[] = [];
  readonly #platform: Pick<Platform, "randomId">;
  readonly #ids: string[];
  usedIds = 0;
  #savedIds: number;

  constructor(platform: Pick<Platform, "randomId">, savedIds: string[], sentIds: readonly string[] = []) {
    this.#platform = platform;
    this.#ids = [...new Set([...savedIds, ...sentIds])];
    this.#savedIds = savedIds.length;
  }

  /** Returns the same ids as in earlier attempts, because a saved step may have stored them somewhere. */
  readonly randomId = (): string => {
    while (this.usedIds >= this.#ids.length) this.#ids.push(this.#platform.randomId());
    return this.#ids[this.usedIds++] as string;
  };

  get hasCalls(): boolean {
    return this.#calls.length > 0;
  }

  /** Returns the promise for the caller of `job.enqueue`. Its rejection never counts as unhandled. */
  track<T>(call: Promise<T>): { readonly promise: Promise<T>; readonly ended: Promise<Failed> } {
    const promise = CallPromise.of(() => call);
    const ended = new Promise<Failed>((resolve) =>
      promise.onEnd(
        () => resolve(undefined),
        (error) => {
          promise.ignoreError();
          resolve({ error });
        },
      ),
    );
    this.#calls.push({ promise, ended });
    return { promise: promise as Promise<T>, ended };
  }

  /** Waits for the calls of `job.enqueue`. Returns the first error that nothing has awaited. */
  async finish(): Promise<Failed> {
    let unseen: Failed;
    for (const { promise, ended } of this.#calls) {
      const failed = await ended;
      if (!promise.isErrorSeen) unseen ??= failed;
    }
    return unseen;
  }

  /** Returns the ids that no step has saved yet. */
  takeNewIds(): StepRecord["ids"] {
    const ids = this.#ids.slice(this.#savedIds);
    this.#savedIds = this.#ids.length;
    return ids.length === 0 ? undefined : ids;
  }

  toSaved(): StepRecord["followUps"] {
    if (this.placed.length === 0) return undefined;
    return this.placed.map(([after, followUp]) => [after, toSavedFollowUp(followUp)]);
  }
}

export class FollowUps {
  /** The jobs that the handler enqueues outside of steps. */
  readonly ofHandler: Enqueuer;
  /** The highest `order` of the steps that have returned. */
  lastStep = 0;
  readonly #jobId: string;
  #count = 0;
  #bytes = 0;

  constructor(jobId: string, ofHandler: Enqueuer) {
    this.#jobId = jobId;
    this.ofHandler = ofHandler;
  }

  /**
   * @param unsent those of them that count towards the limits.
   * @throws {TooLargeError} if the ack could not carry them.
   */
  add(enqueuer: Enqueuer, followUps: readonly FollowUp[], unsent: readonly FollowUp[] = followUps): void {
    this.reserve(unsent);
    for (const followUp of followUps) enqueuer.placed.push([this.lastStep, followUp]);
  }

  /** Counts jobs that the verdict will carry. Throws as {@linkcode FollowUps.add}. */
  reserve(followUps: readonly FollowUp[]): void {
    const count = this.#count + followUps.length;
    const bytes = this.#bytes + bytesOf(followUps);
    if (count > MAX_FOLLOW_UPS || bytes > MAX_FOLLOW_UP_BYTES) {
      throw new TooLargeError(
        `Cannot enqueue from job ${this.#jobId}: it would enqueue ${count} jobs with ${bytes} bytes, and ${MAX_FOLLOW_UPS} with ${MAX_FOLLOW_UP_BYTES} are allowed. Use jobs.enqueueMany for more`,
      );
    }
    this.#count = count;
    this.#bytes = bytes;
  }

  /** Changes the totals without checking the limits. */
  protected count(followUps: readonly FollowUp[], sign: 1 | -1): void {
    this.#count += sign * followUps.length;
    this.#bytes += sign * bytesOf(followUps);
  }

  /** Returns the follow-ups for the verdict, in the order of their calls. */
  all(): FollowUp[] {
    return this.placed()
      .toSorted(([a], [b]) => a - b)
      .map(([, followUp]) => followUp);
  }

  protected placed(): readonly PlacedFollowUp[] {
    return this.ofHandler.placed;
  }
}

function bytesOf(followUps: readonly FollowUp[]): number {
  return followUps.reduce((sum, { job }) => sum + jobSize(job), 0);
}
