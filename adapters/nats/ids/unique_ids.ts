/**
 * `unique`: a note for each id lists its jobs, and their records show which of them wait.
 *
 * A crash cannot lose a job. A job is stored before it is listed, and it is listed by compare-and-set. Only a
 * listed job that waits keeps out another, and only a listed job replaces one. A worker writes no note, because
 * its claim shows in the record. A producer that dies between its steps causes an extra job at most.
 *
 * A note drops dead letters. A redrive lists its job again before the copy, and anyone may repeat both.
 *
 * @module
 */

import type { NewJob } from "../../../src/broker.ts";
import { allEnded } from "../../kit/core.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import type { Identity } from "../messages/identity.ts";
import type { NatsQueueState } from "../queue_state.ts";
import { CombinedChanges } from "../state/combined.ts";
import { toToken } from "../streams/names.ts";
import { cancelled, hasEnded, type JobRecord, jobRecordKey } from "../tracking/record.ts";
import type { JobEntry, JobRecords } from "../tracking/record_store.ts";

/** The first token of a note's key. */
export const UNIQUE = "unique";

interface ListedJob {
  readonly uid: string;
  /** The sequence of its first message, which says which job is the latest. */
  readonly sequence: number;
  /** Left out for a job that takes its id again, which neither replaces nor yields to another. */
  readonly unique?: NewJob["unique"];
}

interface NamedJob {
  readonly job: NewJob;
  readonly uid: string;
}

/** A `first` job has no note yet, so its id may belong to a job without `unique`. */
export type UniqueOutlook = "first" | "next" | "duplicate" | "replaced";

export class UniqueIds {
  readonly #queue: NatsQueueState;
  readonly #records: JobRecords;
  readonly #arrivals = new CombinedChanges<ListedJob[]>();
  readonly #keptOut = new WeakSet<ListedJob>();

  constructor(queue: NatsQueueState, records: JobRecords) {
    this.#queue = queue;
    this.#records = records;
  }

  /** Returns what becomes of each job with `unique` in a request. At most one of an id is to be stored. */
  async sift<Job extends NamedJob>(
    api: JetStreamApi,
    jobs: readonly Job[],
  ): Promise<Map<Job, UniqueOutlook>> {
    const outlooks = new Map<Job, UniqueOutlook>();
    const byId = Map.groupBy(
      jobs.filter(({ job }) => job.unique !== undefined),
      ({ job }) => job.id,
    );
    const sifting = [...byId].map(async ([id, own]) => {
      for (const one of own) outlooks.set(one, one.job.unique === "latest" ? "replaced" : "duplicate");
      const latest = own.findLast(({ job }) => job.unique === "latest");
      const chosen = latest ?? (own[0] as Job);
      const listed = await this.#note(api, id);
      const mayYield = latest === undefined && !listed.some(({ uid }) => uid === chosen.uid);
      if (mayYield && (await this.#unfinished(api, id, listed)).some(({ value }) => isWaiting(value))) return;
      outlooks.set(chosen, listed.length === 0 ? "first" : "next");
    });
    await allEnded(sifting);
    return outlooks;
  }

  /** Lists a stored job, and cancels those that it replaces. Returns false if it has yielded to another. */
  async add(api: JetStreamApi, id: string, job: ListedJob): Promise<boolean> {
    await this.#arrivals.add(
      id,
      (others = []) => [...others, job],
      async (all) => this.#list(api, id, (await all([])) ?? []),
    );
    return !this.#keptOut.has(job);
  }

  /** Lists a job that has moved in, or a dead letter that returns. Any later job can replace it. */
  async takeAgain(api: JetStreamApi, { id, uid }: Pick<JobRecord, "id" | "uid">): Promise<void> {
    await this.add(api, id, { uid, sequence: 0 });
  }

  /** Returns the records of an id's jobs that wait or run. */
  async jobsOf(api: JetStreamApi, id: string): Promise<JobEntry[]> {
    return this.#unfinished(api, id, await this.#note(api, id));
  }

  /** True if a later job with this one's id waits. An earlier one may wait too, until it is replaced. */
  async hasSuccessor(api: JetStreamApi, { id, uid, location }: Identity): Promise<boolean> {
    const listed = await this.#note(api, id);
    const own = listed.find((job) => job.uid === uid) ?? location;
    const later = listed.filter(({ sequence }) => sequence > own.sequence);
    return (await this.#unfinished(api, id, later)).some(({ value }) => isWaiting(value));
  }

  async #list(api: JetStreamApi, id: string, arrivals: readonly ListedJob[]): Promise<void> {
    const { store, name } = this.#queue;
    let waiting = new Map<string, JobEntry>();
    const note = await store.update<ListedJob[]>(api, noteKey(id), async (before = []) => {
      const entries = await this.#unfinished(api, id, [...before, ...arrivals]);
      waiting = new Map(entries.filter(({ value }) => isWaiting(value)).map((one) => [one.value.uid, one]));
      const listed = before.filter(({ uid }) => entries.some(({ value }) => value.uid === uid));
      for (const job of arrivals) {
        const yields =
          job.unique === "untilStarted" && waiting.has(job.uid) && listed.some(({ uid }) => waiting.has(uid));
        if (!yields && !listed.some(({ uid }) => uid === job.uid)) listed.push(job);
      }
      return listed;
    });
    const listed = note?.value ?? [];
    const [own, latest] = [latestOf(arrivals), latestOf([...arrivals, ...listed])];
    const replaced = own > 0 ? listed.filter(({ sequence }) => sequence < latest) : [];
    const unlisted = arrivals.filter((job) => !listed.some(({ uid }) => uid === job.uid));
    for (const job of unlisted) this.#keptOut.add(job);
    const cancelling = [...replaced, ...unlisted].map((job) => {
      // A job that has begun since a later one's enqueue was not replaced by that one.
      const mayHaveBegun = job.sequence < own || unlisted.includes(job);
      const cancel = (record: JobRecord): JobRecord =>
        isWaiting(record) && (mayHaveBegun || !record.holder) ? cancelled(record, name) : record;
      const entry = waiting.get(job.uid);
      return entry && this.#records.change(api, entry, cancel);
    });
    await allEnded(cancelling);
  }

  async #note(api: JetStreamApi, id: string): Promise<ListedJob[]> {
    return (await this.#queue.store.read<ListedJob[]>(api, noteKey(id)))?.value ?? [];
  }

  async #unfinished(api: JetStreamApi, id: string, jobs: readonly ListedJob[]): Promise<JobEntry[]> {
    const { store } = this.#queue;
    // A job that has started or was purged must not seem to wait, or it would keep out its successor.
    if (jobs.length > 0) await store.catchUp(api);
    const reading = jobs.map(async ({ uid }) => {
      let entry = await store.read<JobRecord>(api, jobRecordKey({ id, uid }));
      if (entry && (await this.#records.lacksMessage(api, entry.value))) {
        const later = await store.read<JobRecord>(api, entry.key);
        entry = later?.revision === entry.revision ? undefined : later;
      }
      return entry === undefined || hasEnded(entry.value) || entry.value.state === "dead" ? [] : [entry];
    });
    return (await allEnded(reading)).flat();
  }
}

function isWaiting({ state }: JobRecord): boolean {
  return state === "ready" || state === "delayed";
}

/** Returns the sequence of the last job that replaces others, or 0. */
function latestOf(jobs: readonly ListedJob[]): number {
  return Math.max(0, ...jobs.map(({ unique, sequence }) => (unique === "latest" ? sequence : 0)));
}

function noteKey(id: string): string {
  return `${UNIQUE}.${toToken(id)}`;
}
