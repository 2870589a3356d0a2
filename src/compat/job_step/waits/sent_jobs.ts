/**
 * Recognises the follow-ups that an earlier wait has sent, when the handler enqueues them again. After a
 * deploy or a lookup outside of steps, it may skip some, add others, or change their bodies.
 *
 * @module
 */
import { type FollowUp, MEMBER_HEADER } from "../../../broker.ts";
import type { SentBatch, SentFollowUps } from "../../../job/saved_waits.ts";
import { hashOf } from "../../../util/hash.ts";

/** One follow-up, or all members of a group. */
type Unit = readonly FollowUp[];

/** The units that the handler has enqueued between two calls of steps. */
interface Batch {
  readonly units: { readonly unit: Unit; readonly isReplay: boolean }[];
  next?: string;
  usedIds: number;
}

export class SentJobs {
  readonly #earlier: readonly SentBatch[];
  readonly #upTo: number;
  readonly #earlierByNext: ReadonlyMap<string | undefined, readonly SentBatch[]>;
  /** How many units were sent to each queue, less those that this run has enqueued. */
  readonly #left = new Map<string, number>();
  readonly #batches: Batch[] = [];
  /** For each step that followed an earlier batch, how many batches of this run came before its call. */
  readonly #reached = new Map<string | undefined, number>();

  constructor(sent: SentFollowUps | undefined) {
    this.#earlier = sent?.batches ?? [];
    this.#upTo = sent?.upTo ?? -1;
    this.#earlierByNext = Map.groupBy(this.#earlier, ({ next }) => next);
    for (const [queue] of this.#earlier.flatMap(({ jobs }) => jobs))
      this.#left.set(queue, (this.#left.get(queue) ?? 0) + 1);
  }

  /** Returns those follow-ups of a call that exceed what was sent to their queue. */
  surplus(followUps: readonly FollowUp[]): FollowUp[] {
    if (followUps.length === 0) return [];
    return unitsOf(followUps)
      .slice(this.#left.get(queueOf(followUps)))
      .flat();
  }

  /** Notes the follow-ups of a call. */
  add(followUps: readonly FollowUp[], lastStep: number, usedIds: number): void {
    const last = this.#batches.at(-1);
    const batch: Batch = last && last.next === undefined ? last : { units: [], usedIds };
    if (batch !== last) this.#batches.push(batch);
    batch.usedIds = usedIds;
    for (const unit of unitsOf(followUps)) {
      batch.units.push({ unit, isReplay: lastStep <= this.#upTo });
      const left = this.#left.get(queueOf(unit));
      if (left) this.#left.set(queueOf(unit), left - 1);
    }
  }

  /** Call for each step of the handler. Returns how many ids the jobs that were sent before it have used. */
  called(key: string): number {
    const last = this.#batches.at(-1);
    if (last !== undefined) last.next ??= key;
    const before = this.#earlierByNext.get(key);
    if (before === undefined) return 0;
    this.#reached.set(key, this.#batches.length);
    return Math.max(...before.map(({ usedIds }) => usedIds));
  }

  /** Returns the follow-ups of this run that were sent before. Call when the run has ended. */
  repeated(): Set<FollowUp> {
    const repeated = new Set<FollowUp>();
    const sent = this.#earlier.flatMap(({ jobs, next }) =>
      jobs.map(([queue, hash]) => ({ queue, hash, next })),
    );
    if (sent.length === 0) return repeated;
    const units = this.#batches.flatMap((batch, at) => batch.units.map((one) => ({ ...one, at })));
    for (const byContent of [true, false]) {
      for (const { unit, isReplay, at } of units) {
        if (repeated.has(unit[0] as FollowUp)) continue;
        const ownHash = byContent && contentOf(unit);
        const index = sent.findIndex(({ queue, hash, next }) => {
          const isPast = !isReplay && at >= (this.#reached.get(next) ?? Infinity);
          if (isPast || queue !== queueOf(unit)) return false;
          if (byContent) return hash === ownHash;
          // A job with another body is the same one only if the handler went on as it did before.
          return next === undefined ? isReplay : this.#reached.has(next);
        });
        if (index < 0) continue;
        sent.splice(index, 1);
        for (const followUp of unit) repeated.add(followUp);
      }
    }
    return repeated;
  }

  /** Returns the batches to save with a verdict that sends these jobs, or undefined if none is new. */
  batchesAfter(sending: ReadonlySet<FollowUp>): SentBatch[] | undefined {
    const batches = this.#batches.flatMap(({ units, ...place }) => {
      const jobs = units
        .filter(({ unit }) => sending.has(unit[0] as FollowUp))
        .map(({ unit }) => [queueOf(unit), contentOf(unit)] as const);
      return jobs.length === 0 ? [] : { ...place, jobs };
    });
    return batches.length === 0 ? undefined : [...this.#earlier, ...batches];
  }
}

function unitsOf(followUps: readonly FollowUp[]): Unit[] {
  return followUps[0]?.job.headers[MEMBER_HEADER] === undefined ? followUps.map((one) => [one]) : [followUps];
}

function queueOf([first]: Unit): string {
  return (first as FollowUp).queue;
}

function contentOf(unit: Unit): string {
  return unit.reduce((hash, { job: { body, id, dedupe } }) => {
    const start = `${hash}\n${dedupe ? id : ""}\n`;
    return typeof body === "string" ? hashOf(start + body) : hashOf(start, body);
  }, "");
}
