/**
 * Reads and writes the records of a queue's schedules.
 *
 * @module
 */
import {
  type FullQueue,
  MAIN_RECORD,
  MAX_RECORDS,
  type NewJob,
  type QueueRecord,
  type RecordPage,
  type RecordQuery,
  type RecordWrite,
} from "../broker.ts";
import { withoutTakenId } from "../job/enqueue/taken_ids.ts";
import { markOf } from "../job/paused_keys/store.ts";
import type { Platform } from "../platform.ts";
import type { Send } from "../util/async.ts";
import { ALL_SCHEDULES, dueAtOf, type ScheduleEntry, toValue } from "./entry.ts";
import { type Manifest, versionPrefix } from "./manifest.ts";

/** The most characters of values, bodies and headers in one write. A single schedule may have more. */
export const MAX_LENGTH = 250_000;

/** A write, and the jobs that go with it. */
export interface ScheduleChange {
  readonly write: RecordWrite;
  readonly jobs?: readonly NewJob[];
}

export type StorePlatform = Pick<Platform, "wallNow" | "randomId">;

export class ScheduleStore {
  readonly queue: FullQueue;
  readonly platform: StorePlatform;
  readonly send: Send;
  /** Returns how many jobs may be looked up together now. */
  readonly maxLookups: () => number;

  constructor(
    queue: FullQueue,
    platform: StorePlatform,
    send: Send = (_, call) => call(),
    maxLookups: () => number = () => 1,
  ) {
    this.maxLookups = maxLookups;
    this.queue = queue;
    this.platform = platform;
    this.send = send;
  }

  read(query: RecordQuery): Promise<RecordPage> {
    return this.send("readRecords", () => this.queue.readRecords(query));
  }

  async named(names: readonly string[]): Promise<Map<string, QueueRecord>> {
    const found = new Map<string, QueueRecord>();
    for (let at = 0; at < names.length; at += MAX_RECORDS) {
      const { records } = await this.read({ kind: "named", names: names.slice(at, at + MAX_RECORDS) });
      for (const record of records) found.set(record.name, record);
    }
    return found;
  }

  /** Yields the records of all schedules. */
  async *pages(): AsyncGenerator<readonly QueueRecord[]> {
    for (let after: string | undefined = ALL_SCHEDULES.after; after !== undefined;) {
      const page: RecordPage = await this.read({ kind: "range", ...ALL_SCHEDULES, after });
      yield page.records;
      after = page.hasMore ? page.records.at(-1)?.name : undefined;
    }
  }

  /** Returns the change that replaces a record by an entry, or deletes it. */
  change(name: string, ifVersion: string | undefined, given: ScheduleEntry | undefined): ScheduleChange {
    // A schedule that is past its end is deleted.
    const entry = given?.at === Infinity ? undefined : given;
    const dueAt = entry && dueAtOf(entry);
    const dueInMs = dueAt === undefined ? undefined : Math.max(0, Math.ceil(dueAt - this.platform.wallNow()));
    return {
      write: { name, ifVersion, version: this.platform.randomId(), value: entry && toValue(entry), dueInMs },
    };
  }

  manifestChange(ifVersion: string | undefined, manifest: Manifest, dueInMs?: number): ScheduleChange {
    const version = versionPrefix(manifest) + this.platform.randomId() + markOf(ifVersion);
    return { write: { name: MAIN_RECORD, ifVersion, version, value: JSON.stringify(manifest), dueInMs } };
  }

  /** Returns the change that makes the next start compare its declarations with the records. */
  staleChange({ version, value }: QueueRecord): ScheduleChange {
    return this.manifestChange(version, { ...JSON.parse(value), isStale: true });
  }

  /** Writes all changes or none. Returns false if someone else has changed one of the records. */
  async write(changes: readonly ScheduleChange[]): Promise<boolean> {
    const writes = changes.map(({ write }) => write);
    const jobs = changes.flatMap((change) => change.jobs ?? []);
    // One request may not hold a large body twice. The ids of the jobs make it safe to send them ahead.
    const isLarge = jobs.some(({ body }) => body.length > MAX_LENGTH / 2);
    if (isLarge) await this.#sendAhead(jobs);
    return await this.send("writeRecords", () => this.queue.writeRecords(writes, isLarge ? [] : jobs));
  }

  async #sendAhead(jobs: readonly NewJob[]): Promise<void> {
    const answers = await this.send("enqueue", () => this.queue.enqueue(this.platform.randomId(), jobs));
    const refused = jobs.filter((_, index) => answers[index]?.isHeldByOtherKey);
    if (refused.length > 0) await this.#sendAhead(refused.map(withoutTakenId));
  }

  /** Writes any number of changes. Returns false after the first batch that fails. */
  async writeAll(changes: Iterable<ScheduleChange>): Promise<boolean> {
    for (const batch of this.batches(changes)) if (!(await this.write(batch))) return false;
    return true;
  }

  /** Splits changes into batches that fit into a request, with room for the manifest. */
  *batches<T extends ScheduleChange>(changes: Iterable<T>): Generator<T[]> {
    let batch: T[] = [];
    let length = 0;
    let jobs = 0;
    for (const change of changes) {
      const ownJobs = change.jobs?.length ?? 0;
      const ownLength = (change.write.value?.length ?? 0) * (1 + ownJobs);
      const isFull =
        batch.length === MAX_RECORDS - 1 ||
        length + ownLength > MAX_LENGTH ||
        jobs + ownJobs > this.queue.limits.maxEnqueue;
      if (isFull && batch.length > 0) {
        yield batch;
        [batch, length, jobs] = [[], 0, 0];
      }
      batch.push(change);
      length += ownLength;
      jobs += ownJobs;
    }
    if (batch.length > 0) yield batch;
  }
}
