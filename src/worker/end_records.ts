/**
 * A worker's part in the records of `job/ends`. They travel with its verdicts.
 *
 * @module
 */

import type { ClaimReply, Delivery, FullQueue, QueueRecord, Verdict } from "../broker.ts";
import type { ResolvedKeepDone } from "../define/options.ts";
import type { JobEnd } from "../errors.ts";
import { endName, endWrites } from "../job/ends/records.ts";
import { isOfEnds, MAX_END_GAP_MS, sweepEnds } from "../job/ends/sweep.ts";
import type { Write } from "../job/pages.ts";
import type { JobContext } from "../job/running/job_context.ts";
import { attemptOf } from "../job/saved.ts";
import type { Send } from "../util/async.ts";

export class EndRecords {
  readonly #platform: JobContext["platform"];
  /** Unset for a workflow, whose runs are their own records. */
  readonly #keepDone: ResolvedKeepDone | undefined;
  #mayHaveEnds = false;
  /** True until the queue's record of `keepDone` was compared with that option. */
  mayBeUnknown: boolean;

  constructor({ platform, options, isWorkflow }: Pick<JobContext, "platform" | "options" | "isWorkflow">) {
    this.#platform = platform;
    this.#keepDone = isWorkflow ? undefined : options.keepDone;
    this.mayBeUnknown = this.#keepDone !== undefined;
  }

  /** Call before the claim's jobs get verdicts. */
  claimed({ deliveries, records }: ClaimReply): void {
    if (deliveries.length > 0) this.#mayHaveEnds = (records?.dueInMs ?? Infinity) <= MAX_END_GAP_MS;
  }

  /** Adds the record to the ack of a job that does not run. */
  withEnd(ack: Verdict, delivery: Delivery, outcome: JobEnd["outcome"]): Verdict {
    if (this.#keepDone === undefined) return ack;
    const job = { ...delivery, attempts: attemptOf(delivery) - 1 };
    return withWrites(ack, endWrites(this.#platform, this.#keepDone, outcome, [job]));
  }

  /**
   * Lets a job that is done or has failed delete the end of an earlier job with its id. Otherwise that end
   * would show again once `keepDone.most` has evicted the result.
   */
  withoutEarlierEnd(verdict: Verdict, { id }: Delivery): Verdict {
    const hasEnded = verdict.kind === "ack" || verdict.kind === "dead";
    if (!this.#keepDone || !this.#mayHaveEnds || !hasEnded) return verdict;
    const name = endName(id);
    const hasOwn = verdict.writes?.some((write) => write.name === name);
    return hasOwn ? verdict : withWrites(verdict, [{ name, version: "0", value: undefined }]);
  }

  async sweep(queue: FullQueue, send: Send, due: readonly QueueRecord[]): Promise<void> {
    if (!this.mayBeUnknown && !due.some(isOfEnds)) return;
    await sweepEnds({ queue, send, keepDone: this.#keepDone, now: this.#platform.wallNow() }, due);
    this.mayBeUnknown = false;
  }
}

function withWrites(verdict: Verdict, writes: readonly Write[]): Verdict {
  return { ...verdict, writes: [...(verdict.writes ?? []), ...writes] };
}
