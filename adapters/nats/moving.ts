/**
 * Moves jobs to another queue, and takes in those of others.
 *
 * JetStream cannot put messages aside. So a batch is known only to the connection that made it. If that ends
 * before the batch has arrived, the jobs are still in the queue, and run there too.
 *
 * @module
 */

import type { BrokerQueue, MovedBatch, MovedJob, PeekedJob } from "../../src/broker.ts";
import { BrokerError } from "../../src/errors.ts";
import { levelOf } from "../kit/levels.ts";
import { MOST_MOVED_BYTES } from "../kit/offers.ts";
import { deadLetters } from "./admin.ts";
import { Api, type StoredMessage } from "./api.ts";
import { MOVE_LEASE } from "./claim.ts";
import { asciiJson, H, type HeaderList, ownHeaders, toNats } from "./envelope.ts";
import { laterTail, levelTail } from "./names.ts";
import { peeked } from "./peeked.ts";
import { type Publication, publish } from "./publish.ts";
import { isPaused, type QueueState } from "./queue_state.ts";

/** How long a claim waits for jobs that the consumer has not seen yet, in milliseconds. */
const WAIT_MS = 100;

/** A batch on its way. */
interface Open extends MovedBatch {
  /** Deletes its jobs. */
  end(): Promise<unknown>;
}

export class Moving {
  readonly #state: QueueState;
  readonly #queue: BrokerQueue;
  #open: Open | undefined;

  constructor(state: QueueState, queue: BrokerQueue) {
    this.#state = state;
    this.#queue = queue;
  }

  async moveOut(
    limit: number,
    arrivedId: string | undefined,
    timeoutMs: number,
  ): Promise<MovedBatch | undefined> {
    if (this.#open !== undefined && this.#open.id === arrivedId) {
      await this.#open.end();
      this.#open = undefined;
    }
    if (limit > 0)
      this.#open ??= (await this.#claim(limit, timeoutMs)) ?? (await this.#read(limit, timeoutMs));
    return this.#open && { id: this.#open.id, jobs: this.#open.jobs };
  }

  /** Returns ready jobs under a lease. */
  async #claim(limit: number, timeoutMs: number): Promise<Open | undefined> {
    const queue = this.#queue;
    const session = await this.#state.link.session("moveOut", timeoutMs);
    if (await isPaused(new Api(session, "moveOut", timeoutMs), this.#state.names)) {
      const why = `queue ${queue.name} is paused, and NATS delivers only jobs of others. Resume it first`;
      throw new BrokerError("nats", "moveOut", `Cannot move jobs: ${why}`);
    }
    const id = crypto.randomUUID();
    const max = Math.min(limit, queue.limits.maxBatch);
    const { deliveries } = await queue.claim({
      leaseId: MOVE_LEASE + id,
      max,
      maxBytes: MOST_MOVED_BYTES,
      waitMs: WAIT_MS,
    });
    if (deliveries.length === 0) return undefined;
    return {
      id,
      jobs: deliveries.map(({ id, attempt, enqueuedAt, headers, body, priority }) => {
        return { id, attempts: attempt - 1, enqueuedAt, headers, body, priority, dedupe: true };
      }),
      end: () => queue.settle(deliveries.map((delivery) => ({ delivery, verdict: { kind: "ack" } }))),
    };
  }

  /** Returns delayed jobs, or else dead letters. */
  async #read(limit: number, timeoutMs: number): Promise<Open | undefined> {
    const { link, names } = this.#state;
    const api = new Api(await link.session("moveOut", timeoutMs), "moveOut", timeoutMs);
    const later = [...(await api.subjects(names.jobs, `${names.subject}.later.>`)).keys()].sort();
    const delayed = await api.newest(names.jobs, later.slice(0, limit));
    const found = delayed.filter((one) => one !== undefined);
    if (found.length > 0)
      return this.#opened(names.jobs, found, (one) => peeked(this.#state, one, "delayed"), timeoutMs);
    for await (const page of deadLetters(api, names.dead)) {
      if (page.length > 0)
        return this.#opened(
          names.dead,
          page.slice(0, limit),
          (one) => peeked(this.#state, one, "dead"),
          timeoutMs,
        );
    }
    return undefined;
  }

  #opened(
    stream: string,
    messages: readonly StoredMessage[],
    read: (one: StoredMessage) => PeekedJob,
    timeoutMs: number,
  ): Open {
    const jobs: MovedJob[] = [];
    let bytes = 0;
    for (const one of messages) {
      if (bytes >= MOST_MOVED_BYTES) break;
      const { state: _, ...job } = read(one);
      jobs.push({ ...job, dedupe: true });
      bytes += one.data.length + JSON.stringify(job.headers).length;
    }
    const end = async () => {
      const api = new Api(await this.#state.link.session("moveOut", timeoutMs), "moveOut", timeoutMs);
      const sequences = messages.slice(0, jobs.length).map(({ sequence }) => sequence);
      return await api.remove(stream, sequences);
    };
    return { id: crypto.randomUUID(), jobs, end };
  }

  async moveIn({ id, jobs }: MovedBatch, timeoutMs: number): Promise<number> {
    const state = this.#state;
    const session = await state.link.session("moveIn", timeoutMs);
    if (jobs.some((job) => job.dueAt !== undefined)) await state.readClock(session, "moveIn", timeoutMs);
    const now = state.clock.latest(state.now());
    const messages = jobs.map((job, at) => this.#publication(job, `${id}/${at}`, now));
    await publish(session, "moveIn", timeoutMs, messages);
    for (const { subject } of messages) state.stored(subject);
    return jobs.length;
  }

  #publication(job: MovedJob, name: string, now: number): Publication {
    const { names } = this.#state;
    const { priority, attempts, enqueuedAt, dueAt = 0, diedAt, error = "" } = job;
    const level = levelOf(priority);
    const headers: HeaderList = [
      [H.messageId, `moved:${name}`],
      [H.id, job.id],
      [H.attempts, String(attempts)],
      [H.enqueuedAt, String(enqueuedAt)],
      ...ownHeaders(job.headers),
    ];
    const payload = job.body;
    if (diedAt !== undefined) {
      const more: HeaderList = [
        [H.priority, priority],
        [H.error, asciiJson(error)],
      ];
      return {
        stream: names.dead,
        subject: names.deadSubject,
        payload,
        headers: toNats([...headers, ...more]),
      };
    }
    const tail = dueAt > now ? laterTail(dueAt, level, name.replace("/", "-")) : levelTail(level);
    return { stream: names.jobs, subject: names.subject + tail, payload, headers: toNats(headers) };
  }
}
