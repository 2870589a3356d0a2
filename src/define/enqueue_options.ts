/**
 * Options of jobs when they are enqueued.
 *
 * @module
 */

import type { Priority } from "../broker.ts";
import type { Duration } from "../util/duration.ts";
import type { Codec, StandardSchema } from "./body.ts";

/** The part of a queue's definition that says what can be enqueued to it. */
export interface QueueRef<Input = unknown> {
  readonly name: string;
  readonly codec: Codec;
  readonly schema: StandardSchema<Input, unknown> | undefined;
  readonly dedupeWindowMs: number;
  /** @internal Returns true if the queue's handler has `limits.perKey`, and no `keyOptional`. */
  readonly needsKey?: (() => boolean) | undefined;
}

/** The part of a queue's definition that names it. */
export type QueueName = Pick<QueueRef, "name" | "dedupeWindowMs">;

export interface EnqueueOptions {
  /**
   * An id of your own. Another job with this id is not added while this one waits, is delayed or runs, nor
   * for the queue's `dedupeWindow` after it ended: **ten minutes** by default. Later, the same id adds a
   * new job. Any text of 1 to 200 characters, or of about 48 outside ASCII.
   * By default each job gets a new id.
   *
   * A job that enqueues its successor has to give it another id, such as `sync:2` after `sync:1`.
   */
  readonly id?: string | undefined;
  /**
   * Until when the id keeps out other jobs:
   *
   * - `"untilDone"`: until the job has ended, and then for the queue's `dedupeWindow`. This is the default.
   * - `"untilStarted"`: only while the job waits. Once it runs, the next one can be added.
   * - `"latest"`: the same, and a new job replaces the one that waits. With `delay`, the job runs when no
   *   newer one came for that time.
   */
  readonly unique?: "untilDone" | "untilStarted" | "latest" | undefined;
  /**
   * Jobs with the same key take fair turns with those of other keys, such as other customers. The option
   * `limits.perKey` of the handler can limit them, or run them in strict order. Each job of such a queue
   * needs a key. Any text that can be an id.
   */
  readonly key?: string | undefined;
  /** Up to ten texts by which `list` finds this run, such as `"customer:42"`. Only for workflows. */
  readonly tags?: readonly string[] | undefined;
  /**
   * How long the job waits, such as `"5m"`, or until which `Date`. A past date or a negative number means
   * now.
   */
  readonly delay?: Duration | Date | undefined;
  /**
   * With `unique: "latest"` and a delay, the longest that newer jobs may put off the first one. It costs one
   * more request. Not for `job.enqueue`.
   */
  readonly maxDelay?: Duration | undefined;
  /**
   * Drops the job, or its retry, if it has not started this long after the enqueue. The worker's clock
   * decides, so leave room for clocks that differ.
   */
  readonly expires?: Duration | undefined;
  /** Default `"normal"`. It does not let a job pass the earlier jobs of its own `key`. */
  readonly priority?: Priority | undefined;
  /** Travel with the job. Lower-case names, printable ASCII values. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
}

/** A body with options, to enqueue several jobs at once. */
export type JobToEnqueue<Input> = { readonly body: Input } & EnqueueOptions;

/** Options for all jobs of one enqueue. */
export interface GroupOptions {
  /** A job that is enqueued when all of these are done. Create it with {@linkcode jobFor}. */
  readonly whenDone?: PlannedJob | undefined;
  /**
   * Names the group, so that `jobs.enqueueMany` can be repeated. A repeat adds only the missing members, and
   * `whenDone` runs once. The id is taken until the group has ended, and then for the queue's `dedupeWindow`.
   */
  readonly id?: string | undefined;
  /**
   * If a member becomes a dead letter, the `whenDone` job can `"wait"` until it is redriven and done, or
   * `"continue"` without it. `"cancel"` drops the `whenDone` job. Default `"wait"`.
   */
  readonly onDead?: "wait" | "continue" | "cancel" | undefined;
  /** The same for a member that is cancelled or cleared. Default `"cancel"`. */
  readonly onCancelled?: "continue" | "cancel" | undefined;
}

/** A job that is enqueued later. */
export interface PlannedJob {
  readonly queue: QueueRef;
  readonly job: JobToEnqueue<unknown>;
}

/**
 * Plans a job that follows others.
 *
 * @example
 * ```ts
 * await jobs.enqueueMany(resize, images, { whenDone: jobFor(notify, { album: 7 }) });
 * ```
 */
export function jobFor<Input>(
  queue: QueueRef<Input>,
  body: NoInfer<Input>,
  options: EnqueueOptions = {},
): PlannedJob {
  return { queue: queue as QueueRef, job: { ...options, body } };
}
