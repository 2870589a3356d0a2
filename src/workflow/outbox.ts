/**
 * The jobs and messages that a run sends. They travel with the entries that record them, so a crash can neither
 * lose nor repeat one.
 *
 * @module
 */

import { type Delivery, type FollowUp, type JobMessage, type NewJob, PARENT_HEADER } from "../broker.ts";
import { CHILD_HEADER, KEPT_HEADER, SEED_HEADER } from "../define/checked.ts";
import type { QueueRef } from "../define/enqueue_options.ts";
import { hasPlainHandler } from "../define/handler_kinds.ts";
import { keepDoneOf } from "../define/options.ts";
import { InvalidOptionError, TooLargeError } from "../errors.ts";
import { assertAllFit } from "../job/enqueue/new_jobs.ts";
import { withHeader } from "../job/groups/headers.ts";
import { marksForChildren } from "../job/key_marks.ts";
import { withEntry } from "../job/list/entries.ts";
import type { JobContext } from "../job/running/job_context.ts";
import { assertNotOwnId } from "../job/running/own_id.ts";
import { headersSize, jobSize } from "../loop/held_work.ts";
import type { Call } from "./journal/journal.ts";
import { controlValue } from "./journal/signals.ts";

/** One request carries about this many jobs and messages, and this many characters of bodies and headers. */
const MAX_ITEMS = 500;
const MAX_SIZE = 250_000;
/** A save is not repeated for longer than this, in milliseconds. */
const REPEAT_MS = 600_000;

export interface OutboxJob {
  readonly queue: QueueRef;
  readonly job: NewJob;
  /**
   * Set if the job lacks its key, or JSON empties its body. That fails only a call that `isRefused`, so a
   * deploy changes no call that the journal has.
   */
  readonly refusal?: Error | undefined;
}

export class RunOutbox {
  /** True if it holds a job that only a verdict may carry. */
  needsVerdict = false;
  readonly #context: JobContext;
  readonly #delivery: Delivery;
  #jobs: FollowUp[] = [];
  readonly #messages: JobMessage[] = [];
  #size = 0;

  constructor(context: JobContext, delivery: Delivery) {
    this.#context = context;
    this.#delivery = delivery;
  }

  get isFull(): boolean {
    return this.#jobs.length + this.#messages.length >= MAX_ITEMS || this.#size >= MAX_SIZE;
  }

  /** Rejects if the job cannot be enqueued. */
  async check({ kind, isRefused, label }: Call, { queue, job, refusal }: OutboxJob): Promise<void> {
    const { queue: own, options } = this.#context;
    if (isRefused && refusal) {
      // Reports the refusal too, because it would go unnoticed if the function does not await the call.
      this.#context.failed(refusal, { kind: "step", id: this.#delivery.id, step: label, isFinal: true });
      throw refusal;
    }
    if (jobSize(job) > MAX_SIZE)
      throw new TooLargeError(
        `The job's body has over ${MAX_SIZE} characters. Enqueue a reference to the data`,
      );
    this.#context.assertFits?.(job, queue.name);
    assertNotOwnId(this.#context, this.#delivery, { queue: queue.name, job });
    const sharesKey = queue.name === own.name && job.key !== undefined && job.key === this.#delivery.key;
    if (kind === "child" && sharesKey && options.settings.rules?.perKey?.ordered)
      throw new InvalidOptionError("The child would wait for its parent's turn to end. Give it another key");
    if (queue.schema !== undefined) await assertAllFit(queue, [job]);
  }

  /** Returns the job's id, which begins with `seed` unless the function has chosen one. */
  add({ kind }: Call, planned: OutboxJob, seed: string, generation: string): string {
    const { queue } = planned;
    const id = kind === "child" ? seed + marksForChildren(this.#delivery) : seed;
    const job = withHeader(planned.job.dedupe ? planned.job : { ...planned.job, id }, SEED_HEADER, seed);
    const parent = `${this.#context.queue.name}|${this.#delivery.id}`;
    const { name, dedupeWindowMs } = queue;
    const marked = keepDoneOf(queue) ? withHeader(job, KEPT_HEADER, "1") : job;
    const child = withHeader(withHeader(marked, PARENT_HEADER, parent), CHILD_HEADER, generation);
    const sent = withEntry(name, kind === "child" ? child : job);
    this.#jobs.push({
      queue: name,
      job: sent,
      dedupeWindowMs,
    });
    this.#size += jobSize(sent) + headersSize(sent.headers);
    this.needsVerdict ||= !isRepeatable(planned);
    return job.id;
  }

  /**
   * Cancels a child. One that may have work to undo is asked to end, and any other is deleted. Returns true
   * if its answer is worth waiting for.
   */
  cancel(call: Call, planned?: OutboxJob): boolean {
    const isPlain = this.#context.isPlainQueue(call.queue as string);
    if (isPlain && !call.hasUndo) this.tell(call, "cancel");
    else this.#ask(call, "cancel");
    return call.hasUndo || !(isPlain || (planned && hasPlainHandler(planned.queue)));
  }

  /** Redrives a child that has failed. */
  resume(call: Call): void {
    this.#ask(call, "resume");
    this.tell(call, "revive");
  }

  tell({ queue = "", id = "" }: Call, kind: "cancel" | "check" | "revive"): void {
    this.#messages.push({ queue, id, kind });
  }

  #ask({ queue = "", id = "" }: Call, action: "cancel" | "resume"): void {
    const value = controlValue({ id: this.#context.platform.randomId(), action });
    this.#messages.push({ queue, id, kind: "answer", value });
  }

  /** Returns all that the broker has not confirmed. A job in a save may be sent again, so it keeps its id. */
  contents(isSave: boolean): { readonly enqueue?: FollowUp[]; readonly messages?: JobMessage[] } {
    this.#jobs = this.#jobs.map((one) =>
      isSave && !one.job.dedupe
        ? { ...one, job: { ...one.job, dedupe: true }, dedupeWindowMs: REPEAT_MS }
        : one,
    );
    return {
      ...(this.#jobs.length > 0 && { enqueue: [...this.#jobs] }),
      ...(this.#messages.length > 0 && { messages: [...this.#messages] }),
    };
  }

  confirm(jobs = 0, messages = 0): void {
    for (const { job } of this.#jobs.splice(0, jobs)) this.#size -= jobSize(job) + headersSize(job.headers);
    this.#messages.splice(0, messages);
  }
}

/** True if the job's id would keep out a copy of it. */
export function isRepeatable({ queue, job }: OutboxJob): boolean {
  return !job.dedupe || (job.unique === undefined && queue.dedupeWindowMs >= REPEAT_MS);
}
