/**
 * `unique`: a note for each id lists its jobs, and their records show which of them wait.
 *
 * A crash cannot lose a job. A job is stored before it is listed, and it is listed by compare-and-set. Only a
 * listed job that waits keeps out another, and only a listed job replaces one. A worker writes no note, because
 * its claim shows in the record. A producer that dies between its steps causes an extra job at most.
 *
 * A job that loses that race to another key's job is cancelled. Its record says why, so that a repeat of its
 * request gets the same answer. Until the race is decided, lookups do not see a job with a key.
 *
 * A stored job can start before it is listed. So its message names the jobs that it replaces, and under
 * strict order its worker cancels them too. Otherwise an older job could run last.
 *
 * A note drops dead letters. A redrive lists its job again before the copy, and anyone may repeat both.
 *
 * @module
 */

import type { NewJob } from "../../../src/broker.ts";
import { allEnded, isOtherKey } from "../../kit/core.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import type { Identity } from "../messages/identity.ts";
import type { NatsQueueState } from "../queue_state.ts";
import { CombinedChanges } from "../state/combined.ts";
import { toToken } from "../streams/names.ts";
import { cancelled, hasEnded, type JobRecord, jobRecordKey } from "../tracking/record.ts";
import type { JobEntry, JobRecords } from "../tracking/record_store.ts";
import type { Holder } from "./holders.ts";

/** The first token of a note's key. */
export const UNIQUE = "unique";

/** A job that is still not listed after this many milliseconds has lost its producer, and will run. */
const MAX_LISTING_MS = 60_000;
/** A message names at most this many replaced jobs. Several wait only while enqueues overlap. */
const MAX_REPLACED = 8;
/** A producer remembers at most this many unlisted jobs. Otherwise failed enqueues would leak memory. */
const MAX_UNLISTED = 10_000;

interface ListedJob extends Holder {
  readonly uid: string;
  /** The sequence of its first message, which says which job is the latest. */
  readonly sequence: number;
  /** Left out for a job that takes its id again, which neither replaces nor yields to another. */
  readonly unique?: NewJob["unique"];
}

interface NamedJob {
  readonly job: NewJob;
  readonly uid: string;
  /** Is set by `sift`. */
  replaces?: string;
}

/** A `first` job has no note yet, so its id may belong to a job without `unique`. */
export type UniqueOutlook = "first" | "next" | "replaced" | Holder;

export class UniqueIds {
  readonly #queue: NatsQueueState;
  readonly #records: JobRecords;
  readonly #arrivals = new CombinedChanges<ListedJob[]>();
  readonly #keptOut = new WeakMap<ListedJob, Holder>();
  /** The uids of the jobs with a key that this producer has published, but not listed. */
  readonly #unlisted = new Set<string>();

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
      const [listed, earlier] = await Promise.all([
        this.#note(api, id),
        Promise.all(own.map((one) => this.#earlierRecord(api, one))),
      ]);
      const mayYield = own.some(({ job }) => job.unique === "untilStarted" || job.key !== undefined);
      const unfinished = mayYield ? await this.#unfinished(api, id, listed) : [];
      const waiting = unfinished.map(({ value }) => value).filter(isWaiting);
      let chosen: Job | undefined;
      for (const [at, one] of own.entries()) {
        const record = earlier[at];
        // A lost reply leaves a job without its record. If the repeat were refused here, that job would run.
        const mustYield = this.#unlisted.has(one.uid) && holderAmong(waiting, one.job) !== undefined;
        const isRepeat =
          listed.some(({ uid }) => uid === one.uid) || (record ? isWaiting(record) : mustYield);
        const rivals = chosen ? [chosen.job] : isRepeat ? [] : waiting;
        const holder = record?.keptOutBy ? { key: record.keptOutBy } : holderAmong(rivals, one.job);
        outlooks.set(one, holder ?? (listed.length === 0 ? "first" : "next"));
        if (holder !== undefined) continue;
        if (chosen !== undefined) outlooks.set(chosen, "replaced");
        chosen = one;
        const replaced = isRepeat || one.job.unique !== "latest" ? [] : waiting.slice(0, MAX_REPLACED);
        one.replaces = replaced.map(({ uid }) => uid).join(" ");
      }
    });
    await allEnded(sifting);
    return outlooks;
  }

  /** Call before publishing these jobs, so that a retry of the request can find and cancel them. */
  rememberUnlisted(jobs: readonly NamedJob[]): void {
    for (const { job, uid } of jobs) {
      if (job.unique !== undefined && job.key !== undefined) this.#unlisted.add(uid);
      if (this.#unlisted.size > MAX_UNLISTED)
        this.#unlisted.delete(this.#unlisted.values().next().value as string);
    }
  }

  /** Lists a stored job, and cancels those that it replaces. Returns the job that it has yielded to. */
  async add(api: JetStreamApi, id: string, job: ListedJob): Promise<Holder | undefined> {
    await this.#arrivals.add(
      id,
      (others = []) => [...others, job],
      async (all) => this.#list(api, id, (await all([])) ?? []),
    );
    this.#unlisted.delete(job.uid);
    return this.#keptOut.get(job);
  }

  /**
   * Call when `add` has accepted the job of a repeated request. A slow first copy of that request could
   * otherwise still cancel the job. Returns the job that it has yielded to, if that copy came first.
   */
  async confirm(api: JetStreamApi, job: Pick<JobRecord, "id" | "uid">): Promise<Holder | undefined> {
    const entry = await this.#queue.store.update<JobRecord>(api, jobRecordKey(job), (record) =>
      record && isWaiting(record) && !record.isAccepted ? { ...record, isAccepted: true } : undefined,
    );
    const key = entry?.value.keptOutBy;
    return key === undefined ? undefined : { key };
  }

  /**
   * Cancels the jobs that a starting job replaces.
   * Spares a job that has begun before, which keeps its key's turn or was redriven.
   */
  async cancelReplaced(api: JetStreamApi, id: string, replaces: string): Promise<void> {
    const { store, name } = this.#queue;
    const isReplaced = (record: JobRecord): boolean => isWaiting(record) && !record.holder;
    const cancelling = replaces.split(" ").map(async (uid) => {
      const entry = await store.read<JobRecord>(api, jobRecordKey({ id, uid }));
      if (entry === undefined || !isReplaced(entry.value)) return;
      await this.#records.change(api, entry, (record) =>
        isReplaced(record) ? cancelled(record, name) : record,
      );
    });
    await allEnded(cancelling);
  }

  /** Lists a job that has moved in, or a dead letter that returns. Any later job can replace it. */
  async takeAgain(api: JetStreamApi, { id, uid }: Pick<JobRecord, "id" | "uid">): Promise<void> {
    await this.add(api, id, { uid, sequence: 0 });
  }

  /**
   * Removes an id's note if all of its jobs have ended. Call before a job without `unique` takes the id.
   * Otherwise the next job with `unique` trusts the note, and overlooks that job.
   */
  async forgetEnded(api: JetStreamApi, id: string): Promise<void> {
    const { store } = this.#queue;
    const note = await store.read<ListedJob[]>(api, noteKey(id));
    if (note && (await this.#unfinished(api, id, note.value)).length === 0) await store.remove(api, note);
  }

  /** True if a job with `unique` has had this id lately. */
  async hasNote(api: JetStreamApi, id: string): Promise<boolean> {
    return (await this.#note(api, id)).length > 0;
  }

  /** Returns the records of an id's jobs that wait or run. */
  async jobsOf(api: JetStreamApi, id: string): Promise<JobEntry[]> {
    return this.#unfinished(api, id, await this.#note(api, id));
  }

  /**
   * Leaves out the jobs of one id that another key may still keep out. Returns undefined if one of those has
   * changed meanwhile, so that the caller reads them again.
   */
  async withoutUndecided(api: JetStreamApi, entries: readonly JobEntry[]): Promise<JobEntry[] | undefined> {
    const fresh = entries.filter(
      ({ value }) => value.unique && value.key && isWaiting(value) && !value.holder,
    );
    const listed = fresh[0] ? await this.#note(api, fresh[0].value.id) : [];
    const undecided = new Set<JobEntry>();
    for (const entry of fresh.filter(({ value }) => !listed.some(({ uid }) => uid === value.uid))) {
      const later = await this.#queue.store.read(api, entry.key);
      if (later?.revision !== entry.revision) return undefined;
      if (later.storedAt + MAX_LISTING_MS > (await this.#queue.serverNow(api))) undecided.add(entry);
    }
    return entries.filter((entry) => !undecided.has(entry));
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
    const holders = new Map<ListedJob, Holder>();
    const note = await store.update<ListedJob[]>(api, noteKey(id), async (before = []) => {
      const entries = await this.#unfinished(api, id, [...before, ...arrivals]);
      waiting = new Map(entries.filter(({ value }) => isWaiting(value)).map((one) => [one.value.uid, one]));
      holders.clear();
      const listed = before.filter(({ uid }) => entries.some(({ value }) => value.uid === uid));
      for (const job of arrivals) {
        if (listed.some(({ uid }) => uid === job.uid)) continue;
        const others = listed.flatMap(({ uid }) => waiting.get(uid)?.value ?? []);
        const holder = holderAmong(others, job);
        const own = waiting.get(job.uid)?.value;
        if (holder === undefined || own === undefined || staysBeside(own, holder)) listed.push(job);
        else holders.set(job, holder);
      }
      return listed;
    });
    const listed = note?.value ?? [];
    const accepted = arrivals.filter((job) => !holders.has(job));
    const cancelIf = ({ uid }: ListedJob, may: (record: JobRecord) => boolean, keptOutBy?: string) => {
      const entry = waiting.get(uid);
      const cancel = (record: JobRecord): JobRecord =>
        may(record) ? { ...cancelled(record, name), keptOutBy } : record;
      return entry && this.#records.change(api, entry, cancel);
    };
    const replacing = listed.map((job) => {
      const older = waiting.get(job.uid)?.value ?? job;
      const own = latestOf(accepted, older);
      if (own === 0 || job.sequence >= Math.max(own, latestOf(listed, older))) return undefined;
      // A job that has begun since a later one's enqueue was not replaced by that one.
      return cancelIf(job, (record) => isWaiting(record) && (job.sequence < own || !record.holder));
    });
    const yielding = [...holders].map(async ([job, holder]) => {
      let stays = false;
      const yields = (record: JobRecord): boolean => {
        stays = staysBeside(record, holder);
        return isWaiting(record) && !stays;
      };
      await cancelIf(job, yields, isOtherKey(holder.key, job.key) ? holder.key : undefined);
      if (stays) await this.#list(api, id, [job]);
      else this.#keptOut.set(job, holder);
    });
    await allEnded([...replacing, ...yielding]);
  }

  /** Returns the record that an earlier copy of the request has written for a job with a key. */
  async #earlierRecord(api: JetStreamApi, { job, uid }: NamedJob): Promise<JobRecord | undefined> {
    if (job.key === undefined) return undefined;
    return (await this.#queue.store.read<JobRecord>(api, jobRecordKey({ ...job, uid })))?.value;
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

/**
 * True if it is too late to refuse a job: it was accepted, or has begun although another key holds its id.
 */
function staysBeside(record: JobRecord, holder: Holder): boolean {
  return record.isAccepted === true || (record.holder !== undefined && isOtherKey(record.key, holder.key));
}

/** Returns the waiting job that keeps out a new one. */
function holderAmong(waiting: readonly Holder[], job: Pick<NewJob, "key" | "unique">): Holder | undefined {
  if (job.unique === undefined) return undefined;
  const ofOtherKey = waiting.find((holder) => isOtherKey(holder.key, job.key));
  return ofOtherKey ?? (job.unique === "untilStarted" ? waiting[0] : undefined);
}

/** Returns the sequence of the last job that may replace this one, or 0. */
function latestOf(jobs: readonly ListedJob[], older: Holder): number {
  const replacing = jobs.filter((job) => job.unique === "latest" && !isOtherKey(older.key, job.key));
  return Math.max(0, ...replacing.map(({ sequence }) => sequence));
}

function noteKey(id: string): string {
  return `${UNIQUE}.${toToken(id)}`;
}
