/**
 * Moves jobs to another queue.
 *
 * JetStream cannot put messages aside. So a batch is known only to the connection that made it. If that ends
 * before the batch has arrived, the jobs are still in the queue, and run there too.
 *
 * @module
 */

import type { BrokerQueue, Delivery, MovedBatch, MovedJob } from "../../../src/broker.ts";
import { allEnded, byteLength } from "../../kit/core.ts";
import { MAX_MOVED_BYTES } from "../../kit/offers.ts";
import type { JetStreamApi, StoredMessage } from "../connection/jetstream_api.ts";
import { MOVE_LEASE } from "../delivery/claim.ts";
import { freeIds } from "../ids/freed_ids.ts";
import { readPaced } from "../keys/line.ts";
import { readLine } from "../keys/read_line.ts";
import { hasKeptId, type Identity, identifyDelivered, identifyStored } from "../messages/identity.ts";
import { isPaused, type NatsQueueState } from "../queue_state.ts";
import { listContents } from "../streams/contents.ts";
import {
  ended,
  isTracked,
  JOB,
  type JobRecord,
  jobRecordKey,
  untracked,
  withMessage,
} from "../tracking/record.ts";
import type { JobRecords } from "../tracking/record_store.ts";
import { deadLetters } from "./dead_letters.ts";
import { peeked } from "./peek.ts";

/** How long a claim waits for jobs that the consumer has not seen yet, in milliseconds. */
const WAIT_MS = 100;

/** For how long the jobs of a batch refuse signals if the mover dies, in milliseconds. */
const LEAVING_MS = 600_000;

/** A batch on its way. */
interface Open extends MovedBatch {
  /** Deletes its jobs. */
  end(api: JetStreamApi): Promise<unknown>;
}

interface Leaving {
  readonly job: MovedJob;
  readonly identity: Identity;
}

export class Moving {
  readonly #state: NatsQueueState;
  readonly #records: JobRecords;
  readonly #queue: BrokerQueue;
  #open: Open | undefined;
  /** How many parked jobs to download for the next batch. Only a few large ones fit into it. */
  #maxParked = Infinity;

  constructor(state: NatsQueueState, records: JobRecords, queue: BrokerQueue) {
    this.#state = state;
    this.#records = records;
    this.#queue = queue;
  }

  async moveOut(
    api: JetStreamApi,
    limit: number,
    arrivedId: string | undefined,
  ): Promise<MovedBatch | undefined> {
    if (this.#open !== undefined && this.#open.id === arrivedId) {
      await this.#open.end(api);
      this.#open = undefined;
    }
    if (limit > 0)
      this.#open ??=
        (await this.#ready(api, limit)) ?? (await this.#parked(api, Math.min(limit, this.#maxParked)));
    else if (this.#open === undefined && (await isPaused(api, this.#state.names))) await this.#endLeases();
    return this.#open && { id: this.#open.id, jobs: this.#open.jobs };
  }

  /** Jobs whose lease has expired count as held until they are delivered again. */
  async #endLeases(): Promise<void> {
    if (!(await this.#queue.sizes?.())?.held) return;
    const deliveries = await this.#claim(Infinity);
    await this.#queue.settle(deliveries.map((delivery) => ({ delivery, verdict: { kind: "release" } })));
  }

  async #claim(limit: number): Promise<readonly Delivery[]> {
    const max = Math.min(limit, this.#queue.limits.maxBatch);
    const leaseId = MOVE_LEASE + crypto.randomUUID();
    return (await this.#queue.claim({ leaseId, max, maxBytes: MAX_MOVED_BYTES, waitMs: WAIT_MS })).deliveries;
  }

  /** Returns ready jobs under a lease. */
  async #ready(api: JetStreamApi, limit: number): Promise<Open | undefined> {
    const deliveries = await this.#claim(limit);
    if (deliveries.length === 0) return undefined;
    const leaving = deliveries.flatMap((delivery): Leaving[] => {
      const { id, attempt, enqueuedAt, headers, body, priority, saved } = delivery;
      const job = { id, attempts: attempt - 1, enqueuedAt, headers, body, priority, saved, dedupe: true };
      const held = this.#state.leases.find(delivery, this.#state.now());
      return typeof held === "string" ? [] : [{ job, identity: identifyDelivered(held.message) }];
    });
    return this.#opened(api, leaving, async (_, count) =>
      this.#queue.settle(
        deliveries.map((delivery, at) => ({ delivery, verdict: { kind: at < count ? "ack" : "release" } })),
      ),
    );
  }

  /** Returns jobs that wait for their key's turn, or delayed jobs, or else dead letters. */
  async #parked(api: JetStreamApi, limit: number): Promise<Open | undefined> {
    const { names } = this.#state;
    const waiting = await readLine(names, api, undefined, 1, limit, MAX_MOVED_BYTES);
    const paced = await readPaced(this.#state, api, waiting);
    if (waiting.length > 0) return this.#ofStored(api, names.jobs, [...paced, ...waiting].slice(0, limit));
    const { later } = await listContents(this.#state, api, Infinity);
    const delayed = later.slice(0, limit).map(({ subject }) => ({ last_by_subj: subject }));
    for await (const page of api.pages(names.jobs, delayed)) {
      const found = page.filter((one) => one !== undefined);
      if (found.length > 0) return this.#ofStored(api, names.jobs, found);
    }
    for await (const page of deadLetters(api, names.dead, limit)) {
      if (page.length > 0) return this.#ofStored(api, names.dead, page.slice(0, limit));
    }
    return undefined;
  }

  #ofStored(api: JetStreamApi, stream: string, messages: readonly StoredMessage[]): Promise<Open> {
    const leaving = messages.map((stored): Leaving => {
      const identity = identifyStored(this.#state.names, stored);
      const {
        state: _,
        ref: _ref,
        cannotCancel: __,
        ...job
      } = peeked(
        this.#state,
        stored,
        identity.location.isInLine || identity.location.isPaced ? "ready" : identity.location.state,
      );
      return { job: { ...job, dedupe: true }, identity };
    });
    const sequences = messages.map(({ sequence }) => sequence);
    return this.#opened(api, leaving, (ending, count) => ending.remove(stream, sequences.slice(0, count)));
  }

  /** @param remove deletes the first messages, which are those that fit into the batch. */
  async #opened(
    api: JetStreamApi,
    leaving: readonly Leaving[],
    remove: (api: JetStreamApi, count: number) => Promise<unknown>,
  ): Promise<Open> {
    const { store } = this.#state;
    const hasRecords =
      leaving.some(({ identity }) => identity.turn !== undefined) || (await store.has(api, `${JOB}.>`));
    const whole = await allEnded(leaving.map((one) => (hasRecords ? this.#leave(api, one) : one)));
    let count = 0;
    for (let bytes = 0; count < whole.length && bytes < MAX_MOVED_BYTES; count += 1) {
      const { body = "", headers, saved, signals, wait } = whole[count]?.job ?? {};
      bytes += byteLength(body) + JSON.stringify([headers, saved, signals, wait]).length;
    }
    this.#maxParked = count < whole.length ? count : 2 * this.#maxParked;
    const batch = whole.slice(0, count).filter((one) => one !== undefined);
    const end = async (ending: JetStreamApi): Promise<unknown> => {
      // The tombstone has no key.
      // Otherwise the key's next job would get a turn, and the line would not move whole and in its order.
      const forget = ({ identity }: Leaving): Promise<unknown> =>
        store.update<JobRecord>(
          ending,
          jobRecordKey(identity),
          (record) => record && { ...ended(record, "done"), key: undefined },
        );
      if (hasRecords) await allEnded(batch.map(forget));
      await remove(ending, count);
      const kept = batch.map(({ identity }) => identity).filter(({ uid }) => hasKeptId(uid));
      return freeIds(
        this.#state,
        ending,
        kept.map(({ id, location }) => ({ id, messages: [location] })),
      );
    };
    return { id: crypto.randomUUID(), jobs: batch.map(({ job }) => job), end };
  }

  /** Closes a job to signals, and adds the data of its record. Returns undefined if its message is stale. */
  async #leave(api: JetStreamApi, { job, identity }: Leaving): Promise<Leaving | undefined> {
    const leavingUntil = (await this.#state.serverNow(api)) + LEAVING_MS;
    let record: JobRecord | undefined;
    const entry = await this.#state.store.update<JobRecord>(
      api,
      jobRecordKey(identity),
      (stored = untracked(identity)) => {
        record = identity.turn === undefined && !isTracked(stored) ? stored : withMessage(stored, identity);
        return record && { ...record, leavingUntil };
      },
    );
    if (record === undefined) {
      if (entry !== undefined) await this.#records.finish(api, entry);
      return undefined;
    }
    const { saved = job.saved, signals, awaited: names = [], children = [], isWoken, key, unique } = record;
    const wait = names.length + children.length > 0 ? { names, children } : undefined;
    return { identity, job: { ...job, key, unique, saved, signals, wait, ...(isWoken && { dueAt: 0 }) } };
  }
}
