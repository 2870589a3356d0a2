/**
 * Gives records to the jobs that are stored with an id, but without a record.
 *
 * A pass reads the queue's streams once, oldest first. Any client may continue it from its stored progress, and
 * may repeat each step. A stream with `NEW_QUEUE_METADATA` needs no pass.
 *
 * Such a job's message stays plain, and its record only points to it until a worker takes it over. Otherwise a
 * worker of the previous release, which copies the message without reading the record, would make the job
 * stale. If that worker leaves the record without its message, the pass goes on to the stream's end to find
 * the copy.
 *
 * @module
 */
import type { StreamInfo } from "nats.ws";
import type { Settlement } from "../../../src/broker.ts";
import { allEnded, BrokerError, SEED_HEADER } from "../../kit/core.ts";
import { getMessage, removeMessage } from "../connection/batched_requests.ts";
import type { JetStreamApi, StoredMessage } from "../connection/jetstream_api.ts";
import type { ServerClock } from "../connection/server_clock.ts";
import type { HeldDelivery, NatsLeases } from "../delivery/leases.ts";
import { isOccurrenceId } from "../ids/generated_ids.ts";
import { type Envelope, readEnvelope } from "../messages/envelope.ts";
import {
  hasKeptId,
  hasOwnId,
  type Identity,
  identifyDelivered,
  identifyStored,
  uidOf,
} from "../messages/identity.ts";
import { type PulledJob, storedMs } from "../messages/pulled_job.ts";
import type { StateStore } from "../state/store.ts";
import { IDS_METADATA, NEW_QUEUE_METADATA } from "../streams/config.ts";
import { addMetadata } from "../streams/metadata.ts";
import type { QueueNames } from "../streams/names.ts";
import { walk } from "../streams/walk.ts";
import { adopted, type JobRecord, jobRecordKey } from "./record.ts";

const PROGRESS_KEY = "adoption";
/** Stands for a record in the checks for room. */
const RECORD = { payload: new Uint8Array(512) };
const SAVE_EVERY_MS = 500;
/** After the pass, workers read new messages for this long, because a deploy leaves old programs running. */
const DEPLOY_MS = 3_600_000;

interface Progress {
  /** The first unread sequence of each stream. */
  readonly jobs: number;
  readonly dead: number;
  /** When the pass reached the streams' ends, in Unix milliseconds of the server's clock. 0 until then. */
  readonly doneAt: number;
}

const START: Progress = { jobs: 1, dead: 1, doneAt: 0 };

/** How a slice of the pass has ended. `blocked` means that the queue cannot get a state stream. */
type SliceEnd = "atEnd" | "outOfTime" | "blocked";

/** The parts of `NatsQueueState` that the pass needs. */
interface AdoptingQueue {
  readonly name: string;
  readonly names: QueueNames;
  readonly store: StateStore;
  readonly leases: NatsLeases;
  readonly clock: ServerClock;
  readonly dedupeWindowMs: number;
  now(): number;
  api(verb: string, timeoutMs: number): Promise<JetStreamApi>;
  describe(api: JetStreamApi): Promise<StreamInfo>;
  serverNow(api: JetStreamApi): Promise<number>;
}

export class Adoption {
  readonly #queue: AdoptingQueue;
  /** Undefined if the stream has `NEW_QUEUE_METADATA`. */
  #progress: Progress | undefined;
  /** True if the stream's metadata says that the pass is done. */
  #isMarked = false;
  #mayUpdateStream = true;
  #slice: Promise<SliceEnd> | undefined;

  constructor(queue: AdoptingQueue) {
    this.#queue = queue;
  }

  /** True if each job with an id has a record. */
  get isDone(): boolean {
    return this.#progress?.doneAt !== 0;
  }

  get needsUpkeep(): boolean {
    if (this.#progress === undefined) return false;
    const { clock } = this.#queue;
    return !this.isDone || clock.earliest(this.#queue.now()) < this.#progress.doneAt + DEPLOY_MS;
  }

  /** Call with each description of the jobs' stream. */
  read({ config }: StreamInfo): void {
    const text = config.metadata?.[IDS_METADATA];
    const [jobs = 1, dead = 1, doneAt = 0] = text?.match(/\d+/g)?.map(Number) ?? [];
    this.#isMarked = doneAt > 0;
    if (text === NEW_QUEUE_METADATA[IDS_METADATA]) this.#progress = undefined;
    else this.#advance({ jobs, dead, doneAt });
  }

  /** True if the message's job needs a record, and only adoption would give it one. */
  takes(envelope: Envelope): boolean {
    return envelope.turn === undefined && this.#lacksWindow(envelope);
  }

  /**
   * Call before an answer that relies on all records. Returns false if the queue cannot get a state stream.
   *
   * @throws {BrokerError} if the request's time is over first.
   */
  async finish(api: JetStreamApi): Promise<boolean> {
    if (!this.isDone) await this.#load(api);
    return this.isDone || this.catchUp(api);
  }

  /** Like `finish`, and also reads the messages that have come since the pass. */
  async catchUp(api: JetStreamApi): Promise<boolean> {
    const { name } = this.#queue;
    const until = this.#queue.now() + api.timeoutMs / 2;
    // Waits for a running slice instead of sharing it, because it may miss the newest messages.
    await Promise.allSettled([this.#slice]);
    do {
      const end = await this.#nextSlice(api);
      if (end !== "outOfTime") return end === "atEnd";
    } while (this.#queue.now() < until);
    const why = `Eddy is still reading the ids of the jobs that are stored without a record in queue ${name}`;
    const message = `Cannot ${api.verb} yet: ${why}. Try again, which continues that work`;
    throw new BrokerError("nats", api.verb, message, { unchanged: true });
  }

  /** Continues the pass for a worker or drain, until that is done or the connection closes. */
  async keepUp(api: JetStreamApi): Promise<void> {
    await this.#load(api);
    if (this.isDone && !this.#isMarked) await this.#saveInMetadata(api);
    while (this.needsUpkeep) if ((await this.#nextSlice(api)) !== "outOfTime") return;
  }

  /** Gives a job that a search has met its record, if it needs one. */
  async met(api: JetStreamApi, stored: StoredMessage): Promise<void> {
    if (this.takes(readEnvelope(stored.headers))) await this.#adoptStored(api, stored);
  }

  /** Gives claimed jobs the records that their takeover looks for. Never rejects: they can run without. */
  async claimed(messages: readonly PulledJob[], timeoutMs: number): Promise<void> {
    const taken = messages.filter(({ envelope, isTakenOver }) => !isTakenOver && this.takes(envelope));
    if (taken.length === 0) return;
    for (const message of taken) message.mayHaveSignals = true;
    const adopt = async (api: JetStreamApi): Promise<void> => {
      // An ended job's record is larger than a small job, so it must not take the workers' room.
      await this.#checkRoom(api, taken);
      await allEnded(taken.map((one) => this.#adopt(api, identifyDelivered(one), storedMs(one.info))));
    };
    await this.#queue
      .api("claim", timeoutMs)
      .then(adopt)
      .catch(() => {});
  }

  /** Call when a parked message was copied to this sequence. Never rejects: `catchUp` finds the copy too. */
  async copied(api: JetStreamApi, original: StoredMessage, seq: number): Promise<void> {
    if (!this.takes(readEnvelope(original.headers))) return;
    await getMessage(api, this.#queue.names.jobs, { seq })
      .then((copy) => copy && this.#adoptStored(api, copy))
      .catch(() => {});
  }

  /** Makes the verdicts that end old jobs keep their ids for the queue's window. A new job's uid says that. */
  withWindows(
    settlements: readonly Settlement[],
    holding: { recordOf(held: HeldDelivery): JobRecord | undefined },
    workerWindowMs: number,
  ): readonly Settlement[] {
    const { leases, dedupeWindowMs } = this.#queue;
    if (this.#progress === undefined || workerWindowMs === 0) return settlements;
    const now = this.#queue.now();
    return settlements.map((settlement) => {
      const { delivery, verdict } = settlement;
      const held = leases.find(delivery, now);
      if (typeof held === "string" || (verdict.kind !== "ack" && verdict.kind !== "dead")) return settlement;
      if (!holding.recordOf(held) || !this.#lacksWindow(held.message.envelope)) return settlement;
      const keepIdMs = Math.max(verdict.keepIdMs ?? 0, dedupeWindowMs);
      return { delivery, verdict: { ...verdict, keepIdMs } };
    });
  }

  /** True for a stored job whose id needs a record. Other programs' messages have no header of Eddy's. */
  #lacksWindow(envelope: Envelope): boolean {
    const { id, request, enqueuedAt, unique, headers } = envelope;
    if (this.#progress === undefined || id === undefined || (request ?? enqueuedAt) === undefined)
      return false;
    const uid = uidOf(envelope, 0, 0);
    const isForeign = /^seq:\d+$/.test(id) || "source-subject" in headers;
    const isEddys = id === headers[SEED_HEADER] || isOccurrenceId(id);
    return hasOwnId(uid) && !hasKeptId(uid) && !unique && !isForeign && !isEddys;
  }

  /** Callers that come meanwhile share the slice. */
  #nextSlice(api: JetStreamApi): Promise<SliceEnd> {
    this.#slice ??= this.#readSlice(api).finally(() => {
      this.#slice = undefined;
    });
    return this.#slice;
  }

  /** Reads on for a quarter of the request's time. */
  async #readSlice(api: JetStreamApi): Promise<SliceEnd> {
    const queue = this.#queue;
    const { names } = queue;
    const until = queue.now() + api.timeoutMs / 4;
    const [jobs, dead] = await Promise.all([
      queue.describe(api),
      api.streamInfo(names.dead),
      this.#load(api),
    ]);
    const ends = { jobs: jobs.state.last_seq + 1, dead: dead.state.last_seq + 1 };
    const unread = (stream: "jobs" | "dead"): number => this.#progress?.[stream] ?? Infinity;
    if (this.#progress === undefined) return "atEnd";
    let savedAt = queue.now();
    let hasRead = false;
    // The dead letters are read last. Otherwise a job that dies meanwhile could be missed in both streams.
    for (const stream of ["jobs", "dead"] as const) {
      let next = ends[stream];
      for await (const page of walk(api, names[stream], ">", unread(stream))) {
        const taken = page.filter(({ headers }) => this.takes(readEnvelope(headers)));
        await this.#checkRoom(api, taken);
        if ((await allEnded(taken.map((one) => this.#adoptStored(api, one)))).includes(false))
          return "blocked";
        this.#advance({ [stream]: (page.at(-1) as StoredMessage).sequence + 1 });
        hasRead = true;
        if (queue.now() >= until) {
          next = unread(stream);
          break;
        }
        if (queue.now() < savedAt + SAVE_EVERY_MS) continue;
        await this.#save(api);
        savedAt = queue.now();
      }
      this.#advance({ [stream]: next });
    }
    const isAtEnd = unread("jobs") >= ends.jobs && unread("dead") >= ends.dead;
    const isNewlyDone = isAtEnd && !this.isDone;
    if (isNewlyDone) this.#advance({ doneAt: Math.floor(await queue.serverNow(api)) });
    if (hasRead || isNewlyDone) await this.#save(api);
    return isAtEnd ? "atEnd" : "outOfTime";
  }

  #checkRoom(api: JetStreamApi, jobs: readonly unknown[]): Promise<void> {
    return this.#queue.store.headroom.check(api, Array(jobs.length).fill(RECORD));
  }

  #adoptStored(api: JetStreamApi, stored: StoredMessage): Promise<boolean> {
    return this.#adopt(api, identifyStored(this.#queue.names, stored), stored.storedAt);
  }

  /** Returns false if the queue cannot get a state stream. */
  async #adopt(api: JetStreamApi, identity: Identity, storedAt: number): Promise<boolean> {
    const { store } = this.#queue;
    if (!(await store.isAvailable(api))) return false;
    const change = (record: JobRecord | undefined): JobRecord | undefined =>
      adopted(record, identity, storedAt, this.#queue.dedupeWindowMs);
    const entry = await store.update(api, jobRecordKey(identity), change, null);
    // This is a copy that the cancel has missed. It could outlast the tombstone, and then run.
    if (entry?.value.state === "cancelled")
      await removeMessage(api, identity.location.stream, identity.location.sequence);
    return true;
  }

  #advance({ jobs = 1, dead = 1, doneAt = 0 }: Partial<Progress>): void {
    const known = this.#progress ?? START;
    this.#progress = {
      jobs: Math.max(known.jobs, jobs),
      dead: Math.max(known.dead, dead),
      doneAt: known.doneAt || doneAt,
    };
  }

  async #load(api: JetStreamApi): Promise<void> {
    const { store } = this.#queue;
    const entry = await store.ifPermitted(api, () => store.read<Progress>(api, PROGRESS_KEY));
    if (entry !== undefined && this.#progress !== undefined) this.#advance(entry.value);
  }

  /**
   * Saves the progress in the state stream. The metadata gets it if there is no such stream, and once the
   * pass is done, so that each `open` sees that.
   */
  async #save(api: JetStreamApi): Promise<void> {
    const { store } = this.#queue;
    const merged = (stored: Progress = START): Progress | undefined => {
      this.#advance(stored);
      return this.#progress;
    };
    if (store.exists) await store.update(api, PROGRESS_KEY, merged);
    if (!store.exists || (this.isDone && !this.#isMarked)) await this.#saveInMetadata(api);
  }

  /** Does nothing for a user who may not change the stream. */
  async #saveInMetadata(api: JetStreamApi): Promise<void> {
    if (!this.#mayUpdateStream) return;
    const { config } = await this.#queue.describe(api);
    if (this.#progress === undefined) return;
    const { jobs, dead, doneAt } = this.#progress;
    const text = `jobs ${jobs}, dead ${dead}, done at ${doneAt}`;
    this.#mayUpdateStream = await addMetadata(api, config, IDS_METADATA, text);
    this.#isMarked = this.#mayUpdateStream && doneAt > 0;
  }
}
