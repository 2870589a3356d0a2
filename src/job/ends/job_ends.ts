/**
 * Records cancels and looks up ends, for one call on one queue. It sends nothing if the caller knows that the
 * queue lacks `keepDone`. A caller without the handler asks the queue, once.
 *
 * @module
 */

import { type BrokerQueue, type FullQueue, isFullQueue, type QueueRecord } from "../../broker.ts";
import type { QueueName } from "../../define/enqueue_options.ts";
import { keepDoneOf, type ResolvedKeepDone } from "../../define/options.ts";
import { BrokerError, type JobEnd } from "../../errors.ts";
import { shownId, storedId } from "../../names.ts";
import type { Platform } from "../../platform.ts";
import { customerOf } from "../customers.ts";
import {
  deletionOf,
  type EndedJob,
  endName,
  endWrites,
  forgetEndsPage,
  KEEP_RECORD,
  readEnd,
} from "./records.ts";

/**
 * The pauses of a caller who waits for a record, in milliseconds.
 * A cancel deletes its job before it writes the record, so a lookup in between finds neither.
 */
const PAUSES_MS = [50, 250, 1_000];
/** A write is tried this often while others change the same ids. */
const MAX_WRITES = 3;

interface JobEndsOptions {
  readonly queue: BrokerQueue;
  readonly platform: Pick<Platform, "randomId" | "wallNow" | "setTimer">;
  /** False for a workflow, and for a handler without `keepDone`. Undefined if the handler is unknown. */
  readonly keepDone: ResolvedKeepDone | false | undefined;
  /** The caller sees no end of another customer's job. */
  readonly customer?: string | undefined;
}

/** Returns the ends of a queue, as the caller with this definition sees them. */
export function endsOf(
  definition: QueueName,
  queue: BrokerQueue,
  platform: JobEndsOptions["platform"],
): JobEnds {
  return new JobEnds({ queue, platform, keepDone: keepDoneOf(definition), customer: customerOf(definition) });
}

/** Ids are in their stored form. */
export class JobEnds {
  readonly #queue: FullQueue;
  readonly #platform: JobEndsOptions["platform"];
  readonly #customer: string | undefined;
  #keepDone: JobEndsOptions["keepDone"];
  /** The name of the last record with which this call has asked for a sweep. */
  #asked: string | undefined;

  constructor({ queue, platform, keepDone, customer }: JobEndsOptions) {
    this.#queue = queue as FullQueue;
    this.#platform = platform;
    this.#customer = customer && storedId(customer);
    this.#keepDone = isFullQueue(queue) && keepDone;
  }

  /** Returns the queue's `keepDone`, or false. */
  async keepDone(): Promise<ResolvedKeepDone | false> {
    if (this.#keepDone === undefined) await this.#read([]);
    return this.#keepDone ?? false;
  }

  /**
   * Call after up to 200 jobs were cancelled. Ignores a broker's error, because the jobs are already gone.
   */
  async recordCancelled(jobs: readonly EndedJob[]): Promise<void> {
    try {
      const keepDone = jobs.length > 0 && (await this.keepDone());
      if (keepDone) await this.#write(keepDone, jobs);
    } catch (error) {
      if (!(error instanceof BrokerError)) throw error;
    }
  }

  async #write(keepDone: ResolvedKeepDone, jobs: readonly EndedJob[]): Promise<void> {
    const [due, ...writes] = endWrites(this.#platform, keepDone, "cancelled", jobs);
    // This changes nothing if another call has asked in this minute.
    if (due.name !== this.#asked) await this.#queue.writeRecords([{ ...due, ifVersion: undefined }], []);
    this.#asked = due.name;
    for (let tries = 0; tries < MAX_WRITES; tries += 1) {
      const known = tries === 0 ? undefined : await this.#read(writes.map(({ name }) => name));
      const checked = writes.map((one) => ({
        ...one,
        ifVersion: known?.get(one.name)?.version,
        isBulk: true,
      }));
      if (await this.#queue.writeRecords(checked, [])) return;
    }
  }

  /** Call only if the queue has no job with this id, because that job would be newer. */
  async find(id: string): Promise<JobEnd | undefined> {
    const record = await this.#recordOf(id);
    if (record === undefined) return undefined;
    const { outcome, at, enqueuedAt, attempts, key, keptUntil } = readEnd(record);
    if (keptUntil <= this.#platform.wallNow()) return undefined;
    return { outcome, at, enqueuedAt, attempts, ...(key !== undefined && { key: shownId(key) }) };
  }

  /** Returns the end of the job that the caller has seen with this time, and that has just gone. */
  async waitFor(id: string, enqueuedAt: number): Promise<JobEnd | undefined> {
    for (let tries = 0; ; tries += 1) {
      const end = await this.find(id);
      if (end?.enqueuedAt === enqueuedAt) return end;
      const pauseMs = PAUSES_MS[tries];
      if (!this.#keepDone || pauseMs === undefined) return undefined;
      await new Promise<void>((resolve) => this.#platform.setTimer(pauseMs, resolve));
    }
  }

  /**
   * Call when a job is deleted without a record. Otherwise `find` shows the end of an earlier job instead.
   */
  async forget(id: string): Promise<void> {
    const record = await this.#recordOf(id);
    if (record !== undefined) await this.#queue.writeRecords([deletionOf(record)], []);
  }

  /** Call when the queue's results are cleared. */
  async forgetAll(): Promise<void> {
    if (this.#keepDone === false) return;
    for (let cursor: string | undefined = ""; cursor !== undefined;)
      cursor = await forgetEndsPage(this.#queue, undefined, cursor);
  }

  async #recordOf(id: string): Promise<QueueRecord | undefined> {
    const name = endName(id);
    const record = this.#keepDone === false ? undefined : (await this.#read([name])).get(name);
    const end = record && readEnd(record);
    const isVisible = !this.#customer || !end?.customer || end.customer === this.#customer;
    return end?.id === id && isVisible ? record : undefined;
  }

  /** Also learns whether the queue has `keepDone`. */
  async #read(names: readonly string[]): Promise<Map<string, QueueRecord>> {
    const { records } = await this.#queue.readRecords({ kind: "named", names: [...names, KEEP_RECORD] });
    const byName = new Map(records.map((record) => [record.name, record]));
    const kept = byName.get(KEEP_RECORD);
    this.#keepDone ??= kept !== undefined && (JSON.parse(kept.value) as ResolvedKeepDone);
    return byName;
  }
}
