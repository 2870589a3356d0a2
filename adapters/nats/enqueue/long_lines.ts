/**
 * Enqueues a request in parts if its jobs take many round trips, because each waits for the one before it.
 *
 * A try ends between two parts, well before its timeout, and the next one goes on from there. With a timeout
 * of 5 s and round trips of 100 ms, a part has 12 jobs of each key.
 *
 * @module
 */
import type { Enqueued } from "../../../src/broker.ts";
import { asError } from "../../kit/core.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import { type OutgoingJob, PartlyStoredError } from "./enqueue.ts";
import { type AwaitedJobs, roundsOf } from "./overtaking.ts";

/** A part's rounds take about this share of the timeout. After that time, a try begins no further part. */
const PART_SHARE = 1 / 4;
/** A cluster's commit can take much longer than a round trip. */
const MAX_ROUNDS = 16;
/** A result waits for the next try for this many timeouts. */
const KEPT_TIMEOUTS = 10;

export class LongLines {
  /** The results of finished parts, by the `keyOf` their jobs. */
  readonly #done = new Map<string, { readonly result: Enqueued; keptUntil: number }>();

  /**
   * Passes the jobs to `add`, one part after the other. Returns undefined if they need no parts.
   *
   * @throws {PartlyStoredError} if jobs are left.
   */
  addInParts<T extends OutgoingJob>(
    api: JetStreamApi,
    jobs: readonly T[],
    awaited: AwaitedJobs,
    add: (part: readonly T[]) => Promise<readonly Enqueued[]>,
  ): Promise<Enqueued[]> | undefined {
    const left = jobs.filter((one) => !this.#done.has(keyOf(one)));
    const fitting = Math.floor((api.timeoutMs * PART_SHARE) / api.session.roundTripMs);
    const size = Math.max(1, Math.min(fitting, MAX_ROUNDS));
    const rounds = roundsOf(left, awaited);
    if (rounds.length <= size && left.length === jobs.length) return undefined;
    const parts: T[][] = [];
    while (rounds.length > 0)
      parts.push(rounds.splice(0, size).flatMap((round) => round.map((at) => left[at] as T)));
    return this.#addEach(api, jobs, parts, add);
  }

  async #addEach<T extends OutgoingJob>(
    { session, verb, timeoutMs }: JetStreamApi,
    jobs: readonly T[],
    parts: readonly (readonly T[])[],
    add: (part: readonly T[]) => Promise<readonly Enqueued[]>,
  ): Promise<Enqueued[]> {
    const startedAt = session.now();
    const keptUntil = startedAt + KEPT_TIMEOUTS * timeoutMs;
    this.#keep(jobs, keptUntil, startedAt);
    const isDone = (one: T): boolean => this.#done.has(keyOf(one));
    for (const [index, part] of parts.entries()) {
      if (index > 0 && session.now() - startedAt > timeoutMs * PART_SHARE) {
        const stored = jobs.filter(isDone);
        const text = `Cannot ${verb} yet: jobs of one key are stored one by one, to keep their order. ${stored.length} of ${jobs.length} are stored, and the next try goes on from there`;
        throw Object.assign(new PartlyStoredError(text, stored), { hasProgressed: true });
      }
      const results = await add(part).catch((error: unknown) => {
        if (!jobs.some(isDone)) throw error;
        const isStored = (one: T): boolean =>
          isDone(one) || (error instanceof PartlyStoredError && error.stored.has(one.name));
        throw new PartlyStoredError(asError(error).message, jobs.filter(isStored));
      });
      for (const [at, one] of part.entries())
        this.#done.set(keyOf(one), { result: results[at] as Enqueued, keptUntil });
    }
    return jobs.map((one) => this.#done.get(keyOf(one))?.result as Enqueued);
  }

  /** Keeps the results of these jobs for longer, and forgets the others whose time is over. */
  #keep(jobs: readonly OutgoingJob[], keptUntil: number, now: number): void {
    const keys = new Set(jobs.map(keyOf));
    for (const [key, done] of this.#done) {
      if (keys.has(key)) done.keptUntil = keptUntil;
      else if (done.keptUntil < now) this.#done.delete(key);
    }
  }
}

/** A follow-up whose id another key holds is sent again with the same name, but another id. */
function keyOf({ name, job }: OutgoingJob): string {
  return `${name} ${job.id}`;
}
