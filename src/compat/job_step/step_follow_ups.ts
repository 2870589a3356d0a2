/**
 * The follow-ups of a handler that may call steps and waits. Those of a step are saved with the step, because
 * its function does not run again. When the job begins to wait, they are sent.
 *
 * @module
 */
import { AFTER_HEADER, type FollowUp, MEMBER_HEADER, type NewJob } from "../../broker.ts";
import { Enqueuer, FollowUps, type PlacedFollowUp } from "../../job/running/follow_ups.ts";
import type { SavedWork } from "../../job/running/saved_work.ts";
import { fromSavedFollowUp, isFinal, type StepRecord } from "../../job/saved.ts";
import type { Platform } from "../../platform.ts";
import { SentJobs } from "./waits/sent_jobs.ts";

export class StepFollowUps extends FollowUps {
  readonly #platform: Pick<Platform, "randomId">;
  readonly #work: SavedWork;
  /** The highest `order` of earlier attempts. */
  readonly #earlierSteps: number;
  readonly #sent: SentJobs;

  constructor(jobId: string, platform: Pick<Platform, "randomId">, work: SavedWork) {
    super(jobId, new Enqueuer(platform, savedIds(work, undefined), work.waiting.sent?.ids));
    this.#platform = platform;
    this.#work = work;
    this.#earlierSteps = work.lastOrder;
    this.#sent = new SentJobs(work.waiting.sent);
    for (const record of work.records.values()) this.#countSaved(record, 1);
  }

  /** Call when a step starts. Its follow-ups replace those of its failed run. */
  enqueuerOf(key: string): Enqueuer {
    const failed = this.#work.records.get(key);
    if (failed !== undefined) this.#countSaved(failed, -1);
    return new Enqueuer(this.#platform, savedIds(this.#work, key));
  }

  #countSaved(record: StepRecord, sign: 1 | -1): void {
    const followUps = placedIn(record).map(([, one]) => one);
    this.count(followUps, sign);
  }

  override add(enqueuer: Enqueuer, followUps: readonly FollowUp[]): void {
    const isOfHandler = enqueuer === this.ofHandler;
    super.add(enqueuer, followUps, isOfHandler ? this.#sent.surplus(followUps) : followUps);
    if (isOfHandler) this.#sent.add(followUps, this.lastStep, enqueuer.usedIds);
  }

  /** Call for each step of the handler. Later follow-ups must not get the ids of skipped ones. */
  called(key: string): void {
    this.ofHandler.usedIds = Math.max(this.ofHandler.usedIds, this.#sent.called(key));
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

  /** Returns those of all attempts. */
  protected override placed(): PlacedFollowUp[] {
    const records = [...this.#work.records.values()].filter(
      // A step that failed an earlier attempt counts only if it was caught, here or within its outer step.
      (one) => one.followUps && (isFinal(one) || one.order > this.#earlierSteps || this.#isFinal(one.outer)),
    );
    // An outer step starts before its inner steps, but ends after them.
    records.sort((a, b) => (a.outer?.length ?? 0) - (b.outer?.length ?? 0) || a.order - b.order);
    const repeated = this.#sent.repeated();
    const unsent = super.placed().filter(([, followUp]) => !repeated.has(followUp));
    return [...unsent, ...records.flatMap(placedIn)];
  }

  #isFinal(key: string | undefined): boolean {
    const record = key === undefined ? undefined : this.#work.records.get(key);
    return record !== undefined && isFinal(record);
  }
}

function placedIn({ followUps = [] }: StepRecord): PlacedFollowUp[] {
  return followUps.map(([after, saved]) => [after, fromSavedFollowUp(saved)]);
}

/** Returns the ids that an outer step, or the handler, has used in earlier attempts. */
function savedIds(work: SavedWork, outer: string | undefined): string[] {
  return work.earlierSteps(outer).flatMap(([, { ids = [] }]) => ids);
}
