/**
 * Enqueues a group that has an id, so that the call can be repeated at any time.
 *
 * The call takes the id by writing its record, and opens the group. Then each request adds some members and
 * counts them in the record, if the record has not changed. Take 250 members with keys: the record says 0, 100,
 * 200 and 250. A repeat that reads 100 begins with member 100, even if the first ones ran hours ago. Of two
 * simultaneous calls, only one gets from 100 to 200, and the other reads again.
 *
 * @module
 */
import {
  type Broker,
  type Enqueued,
  type FullQueue,
  KEEP_MEMBER_ID_MS,
  type NewJob,
  type StoredGroup,
  supports,
} from "../broker.ts";
import { CUSTOMER_HEADER } from "../define/checked.ts";
import { BrokerError, BrokerRefusedError, EnqueueError, IdTakenError } from "../errors.ts";
import type { PlannedEnqueue } from "../job/enqueue/new_groups.ts";
import { jobSize } from "../job/enqueue/new_jobs.ts";
import {
  type GroupIdRecord,
  groupIdRecordName,
  groupIdWrite,
  readGroupId,
  storedGroupIdOf,
} from "../job/groups/id_records.ts";
import type { Platform } from "../platform.ts";
import { brokerBackoffMs, sleep, withDeadline } from "../util/async.ts";
import { hashOf } from "../util/hash.ts";
import { nextChunk, TRIES } from "./requests.ts";
import { TAKEN_ID_CURE } from "./taken_ids.ts";

/** A write of records is one step of the broker, so it carries less than an enqueue, which can be split. */
const MAX_CHUNK_LENGTH = 125_000;
/** The most members in one step if some have an id, a key or a delay, or are runs. */
const MAX_COSTLY_MEMBERS = 100;

export interface RepeatableGroupDeps {
  readonly broker: Broker;
  readonly platform: Platform;
  readonly requestTimeoutMs: number;
  /** The queue of the members. */
  readonly queue: FullQueue;
  /** Its dedupe window in milliseconds. */
  readonly windowMs: number;
  /** Plans the call again, with the seed of an earlier call. */
  replan(seed: string): Promise<PlannedEnqueue>;
  /** Enqueues the final job of an empty group. */
  enqueue(planned: PlannedEnqueue): Promise<unknown>;
}

/** One call of `enqueueMany`. */
export class RepeatableGroup {
  readonly #deps: RepeatableGroupDeps;
  /** The record that this call begins with if the id is free. */
  readonly #own: GroupIdRecord;
  /** The positions of the members that this call has added. */
  readonly #added = new Set<number>();
  #planned: PlannedEnqueue;
  /** The record as this call last saw it, once it has taken the id or joined an earlier call. */
  #record: GroupIdRecord | undefined;
  #version: string | undefined;
  /** The last write, until it is known whether the broker has carried it out. */
  #inFlight: { readonly version: string; readonly from: number; readonly count: number } | undefined;
  #failures = 0;

  constructor(deps: RepeatableGroupDeps, id: string, seed: string, planned: PlannedEnqueue) {
    this.#deps = deps;
    this.#planned = planned;
    const [first] = planned.jobs as [NewJob];
    const shared = planned.jobs.every(({ key }) => key === first.key) ? first.key : undefined;
    const key = first.opens?.whenDone.job.key ?? shared;
    this.#own = {
      id,
      seed,
      key,
      digest: digestOf(planned),
      windowMs: deps.windowMs,
      size: this.#members.length,
      stored: 0,
    };
  }

  /** Returns a result for each member. Those of another call are duplicates. */
  async enqueue(): Promise<(Enqueued & { readonly group: string })[]> {
    const { platform } = this.#deps;
    for (let isDone = false; !isDone;) {
      try {
        isDone = (await this.#join()) && (await this.#open()) && (await this.#addMembers());
      } catch (error) {
        if (!(error instanceof BrokerError)) throw error;
        const isFinal = error instanceof BrokerRefusedError || error.overloaded;
        if (isFinal || ++this.#failures === TRIES) throw this.#failure(error);
        await sleep(platform, brokerBackoffMs(this.#failures, platform.random()));
      }
    }
    const group = this.#own.id;
    return this.#members.map(({ id }, at) => ({ id, duplicate: !this.#added.has(at), group }));
  }

  get #members(): readonly NewJob[] {
    const { jobs } = this.#planned;
    return jobs[0]?.opens === undefined ? [] : jobs;
  }

  /** Takes the id, or joins the call that has it. Like the next two methods, returns false after a conflict. */
  async #join(): Promise<boolean> {
    const stored = await this.#read();
    this.#version = stored?.version;
    this.#endWrite(stored?.version);
    const isNew = this.#record === undefined;
    const { seed } = this.#record ?? this.#own;
    const record = stored?.record;
    // Only a new call may take a free id. Otherwise a call whose own group has ended would enqueue it again.
    if (isNew && (record === undefined || (record.seed !== seed && (await this.#isOver(record)))))
      return this.#write(this.#own);
    if (record === undefined)
      throw new BrokerRefusedError(this.#deps.broker.name, "enqueue", "The group was erased during the call");
    this.#assertSame(record);
    if (record.seed !== seed) this.#planned = await this.#deps.replan(record.seed);
    this.#record = record;
    return true;
  }

  /** Opens the group before any member is stored. So no repeat opens it again after its end. */
  async #open(): Promise<boolean> {
    const { queue } = this.#deps;
    const record = this.#record as GroupIdRecord;
    if (record.openedAt !== undefined) return true;
    const group = this.#members[0]?.opens;
    if (group === undefined) {
      await this.#deps.enqueue(this.#planned);
      return this.#write({ ...record, openedAt: 0 });
    }
    const { id } = group;
    await this.#request("changeGroup", queue.changeGroup({ kind: "open", id, group }));
    const openedAt = (await this.#groupOf(record))?.createdAt ?? 0;
    if (await this.#write({ ...record, openedAt })) return true;
    // A faster call's group may have ended already, so that this call has opened it again.
    // That copy would never get its members, so it is removed.
    const now = (await this.#read())?.record;
    if (now?.seed !== record.seed || (openedAt > (now.openedAt ?? Infinity) && now.stored > 0))
      await this.#request("changeGroup", queue.changeGroup({ kind: "forget", id }));
    return false;
  }

  async #addMembers(): Promise<boolean> {
    const { broker, queue } = this.#deps;
    // Without `atomic`, the broker may store members but not their count.
    // `dedupe` keeps out a repeat's copies.
    const dedupe = !supports(broker, "atomic");
    const members = this.#members.map(({ opens: _, ...job }): NewJob => ({ ...job, dedupe }));
    const sizes = members.map((job) => jobSize(job) + JSON.stringify(job.headers).length);
    const isCostly = members.some((job) => job.dedupe || job.key || job.delayMs > 0 || job.records);
    const most = Math.min(queue.limits.maxEnqueue, isCostly ? MAX_COSTLY_MEMBERS : Infinity);
    for (let record = this.#record as GroupIdRecord; record.stored < members.length;) {
      const { chunk } = nextChunk(members, sizes, record.stored, most, MAX_CHUNK_LENGTH);
      record = { ...record, stored: record.stored + chunk.length };
      if (!(await this.#write(record, chunk))) return false;
    }
    return true;
  }

  async #read(): Promise<{ readonly record: GroupIdRecord; readonly version: string } | undefined> {
    const query = { kind: "named", names: [groupIdRecordName(this.#own.id)] } as const;
    const [stored] = (await this.#request("readRecords", this.#deps.queue.readRecords(query))).records;
    return stored && { record: readGroupId(stored), version: stored.version };
  }

  async #write(next: GroupIdRecord, members: readonly NewJob[] = []): Promise<boolean> {
    const { broker, platform, queue } = this.#deps;
    const repeatUntil = supports(broker, "atomic") ? undefined : platform.wallNow() + KEEP_MEMBER_ID_MS;
    const record = { ...next, repeatUntil, endedAt: undefined };
    const version = platform.randomId();
    this.#inFlight = { version, from: record.stored - members.length, count: members.length };
    const writing = queue.writeRecords([groupIdWrite(record, this.#version, version)], members);
    if (!(await this.#request("writeRecords", writing))) return false;
    this.#endWrite(version);
    [this.#record, this.#version] = [record, version];
    return true;
  }

  /** Counts the members of the last write as this call's, if the record has that write's version. */
  #endWrite(version: string | undefined): void {
    const write = this.#inFlight;
    this.#inFlight = undefined;
    if (write === undefined || write.version !== version) return;
    for (let at = 0; at < write.count; at += 1) this.#added.add(write.from + at);
    this.#failures = 0;
  }

  /** True if the record's group has ended, and its window has passed. */
  async #isOver(record: GroupIdRecord): Promise<boolean> {
    const now = this.#deps.platform.wallNow();
    const { openedAt, endedAt = now, windowMs } = record;
    return openedAt !== undefined && endedAt + windowMs <= now && (await this.#groupOf(record)) === undefined;
  }

  async #groupOf(record: GroupIdRecord): Promise<StoredGroup | undefined> {
    return (await this.#request("groups", this.#deps.queue.groups({ id: storedGroupIdOf(record) })))[0];
  }

  #assertSame({ key, digest, stored, repeatUntil = Infinity }: GroupIdRecord): void {
    const { queue, platform } = this.#deps;
    const own = this.#own;
    const taken = (why: string): IdTakenError =>
      new IdTakenError(`Cannot enqueue ${this.#name} to queue ${queue.name}: ${why}`, queue.name, [own.id]);
    if (key !== undefined && own.key !== undefined && key !== own.key)
      throw taken(`a group of another key has its id. ${TAKEN_ID_CURE}`);
    if (digest !== own.digest)
      throw taken(
        "its id belongs to a group with other members, or with another queue in whenDone. Repeat the same bodies and keys in the same order, or use another id",
      );
    if (stored < this.#members.length && repeatUntil < platform.wallNow())
      throw taken(
        `it has its first ${stored} members, but the broker no longer knows which of the next ${MAX_COSTLY_MEMBERS} it has. Cancel the group, and enqueue the others with another id`,
      );
  }

  get #name(): string {
    return `group ${JSON.stringify(this.#own.id)}`;
  }

  #failure(error: BrokerError): Error {
    const accepted = this.#record?.stored ?? 0;
    const all = this.#members.length;
    // Until the record is read, an earlier call may have stored any member.
    const uncertain = this.#record === undefined ? all : (this.#inFlight?.count ?? 0);
    if (error instanceof BrokerRefusedError && this.#record === undefined) return error;
    const unsure = uncertain === 0 ? "" : `, the next ${uncertain} may be`;
    return new EnqueueError(
      `Could not enqueue ${this.#name} to queue ${this.#deps.queue.name}: ${error.message} (${accepted} of ${all} jobs are in the queue${unsure}). Repeat the call to add the others`,
      accepted,
      uncertain,
      { cause: error, group: this.#own.id },
    );
  }

  #request<T>(verb: string, call: Promise<T>): Promise<T> {
    const { broker, platform, requestTimeoutMs } = this.#deps;
    // Without `atomic`, a write takes several requests.
    return withDeadline(platform, requestTimeoutMs * 4, broker.name, verb, call);
  }
}

/** Leaves out delays, most headers and the final job's body, which often depend on the time of the call. */
function digestOf({ queue, jobs }: PlannedEnqueue): string {
  const { opens } = jobs[0] as NewJob;
  if (opens === undefined) return hashOf(`${queue.name} ${jobs[0]?.key}`);
  let digest = `${opens.whenDone.queue} ${opens.whenDone.job.key}`;
  for (const { body, key = "", headers } of jobs) {
    const head = `${digest} ${key} ${headers[CUSTOMER_HEADER] ?? ""} `;
    digest = typeof body === "string" ? hashOf(head + body) : hashOf(head, body);
  }
  return digest;
}
