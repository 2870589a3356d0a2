/**
 * The jobs that a handler enqueues. They are added with its ack, or when it begins to wait. Until then, those
 * of a step are saved with the step, because its function does not run again.
 *
 * @module
 */
import { AFTER_HEADER, type FollowUp, MEMBER_HEADER, type NewJob } from "../../broker.ts";
import { SentJobs } from "../../compat/job_step/waits/sent_jobs.ts";
import { TooLargeError } from "../../errors.ts";
import type { Platform } from "../../platform.ts";
import { jobSize } from "../enqueue/new_jobs.ts";
import { fromSavedFollowUp, isFinal, type StepRecord, toSavedFollowUp } from "../saved.ts";
import { CallPromise } from "./call_promise.ts";
import type { SavedWork } from "./saved_work.ts";

/** The most jobs, and bytes of their bodies, that one job may enqueue with its ack. */
const MAX_FOLLOW_UPS = 1_000;
const MAX_FOLLOW_UP_BYTES = 250_000;

/** A follow-up, and the `order` of the last step that had returned when it was enqueued. */
type Placed = readonly [after: number, followUp: FollowUp];

type Failed = { readonly error: unknown } | undefined;

/** The follow-ups of the handler itself, or of one step's function. */
export class Enqueuer {
  readonly placed: Placed[] = [];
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
  readonly #platform: Pick<Platform, "randomId">;
  readonly #work: SavedWork;
  /** The highest `order` of earlier attempts. */
  readonly #earlierSteps: number;
  readonly #sent: SentJobs;
  #count = 0;
  #bytes = 0;

  constructor(jobId: string, platform: Pick<Platform, "randomId">, work: SavedWork) {
    this.#jobId = jobId;
    this.#platform = platform;
    this.#work = work;
    this.#earlierSteps = work.lastOrder;
    this.#sent = new SentJobs(work.waiting.sent);
    this.ofHandler = this.enqueuerOf(undefined);
    for (const record of work.records.values()) this.#countSaved(record, 1);
  }

  /** Call when a step starts. Its follow-ups replace those of its failed run. */
  enqueuerOf(key: string | undefined): Enqueuer {
    const failed = key === undefined ? undefined : this.#work.records.get(key);
    if (failed !== undefined) this.#countSaved(failed, -1);
    return new Enqueuer(
      this.#platform,
      this.#work.earlierSteps(key).flatMap(([, { ids = [] }]) => ids),
      key === undefined ? this.#work.waiting.sent?.ids : [],
    );
  }

  #countSaved(record: StepRecord, sign: 1 | -1): void {
    const followUps = placedIn(record).map(([, one]) => one);
    this.#count += sign * followUps.length;
    this.#bytes += sign * bytesOf(followUps);
  }

  /** @throws {TooLargeError} if the ack could not carry them. */
  add(enqueuer: Enqueuer, followUps: readonly FollowUp[]): void {
    const isOfHandler = enqueuer === this.ofHandler;
    this.reserve(isOfHandler ? this.#sent.surplus(followUps) : followUps);
    if (isOfHandler) this.#sent.add(followUps, this.lastStep, enqueuer.usedIds);
    for (const followUp of followUps) enqueuer.placed.push([this.lastStep, followUp]);
  }

  /** Call for each step of the handler. Later follow-ups must not get the ids of skipped ones. */
  called(key: string): void {
    this.ofHandler.usedIds = Math.max(this.ofHandler.usedIds, this.#sent.called(key));
  }

  /** Counts jobs that the verdict will carry. Throws as {@linkcode FollowUps.add}. */
  reserve(followUps: readonly FollowUp[]): void {
    const count = this.#count + followUps.length;
    const bytes = this.#bytes + bytesOf(followUps);
    if (count > MAX_FOLLOW_UPS || bytes > MAX_FOLLOW_UP_BYTES) {
      throw new TooLargeError(
        `Cannot enqueue from job ${this.#jobId}: it would enqueue ${count} jobs with ${bytes} bytes, and ${MAX_FOLLOW_UPS} with ${MAX_FOLLOW_UP_BYTES} are allowed. Use a Producer for more`,
      );
    }
    this.#count = count;
    this.#bytes = bytes;
  }

  /**
   * Returns the follow-ups for a verdict that waits, and saves that later runs must not repeat them.
   *
   * @param isMember true if the job belongs to a group. Only its ack can nest its own groups, so these stay.
   */
  takeForWait(isMember: boolean): FollowUp[] {
    const work = this.#work;
    const stays = ({ headers }: Pick<NewJob, "headers">): boolean =>
      isMember && (MEMBER_HEADER in headers || AFTER_HEADER in headers);
    const all = this.all().filter(({ job }) => !stays(job));
    for (const [key, { followUps }] of work.records)
      if (followUps?.length)
        work.amendStep(key, { followUps: followUps.filter(([, { job }]) => stays(job)) });
    const batches = this.#sent.batchesAfter(new Set(all));
    if (batches !== undefined)
      work.setWaiting({ sent: { upTo: work.lastOrder, batches, ids: this.ofHandler.takeNewIds() ?? [] } });
    return all;
  }

  /** Returns those of all attempts, in the order of their calls. */
  all(): FollowUp[] {
    const records = [...this.#work.records.values()].filter(
      // A step that failed an earlier attempt counts only if it was caught, here or within its outer step.
      (one) => one.followUps && (isFinal(one) || one.order > this.#earlierSteps || this.#isFinal(one.outer)),
    );
    // An outer step starts before its inner steps, but ends after them.
    records.sort((a, b) => (a.outer?.length ?? 0) - (b.outer?.length ?? 0) || a.order - b.order);
    const repeated = this.#sent.repeated();
    const unsent = this.ofHandler.placed.filter(([, followUp]) => !repeated.has(followUp));
    const placed = [...unsent, ...records.flatMap(placedIn)];
    return placed.sort(([a], [b]) => a - b).map(([, followUp]) => followUp);
  }

  #isFinal(key: string | undefined): boolean {
    const record = key === undefined ? undefined : this.#work.records.get(key);
    return record !== undefined && isFinal(record);
  }
}

function placedIn({ followUps = [] }: StepRecord): Placed[] {
  return followUps.map(([after, saved]) => [after, fromSavedFollowUp(saved)]);
}

function bytesOf(followUps: readonly FollowUp[]): number {
  return followUps.reduce((sum, { job }) => sum + jobSize(job), 0);
}
