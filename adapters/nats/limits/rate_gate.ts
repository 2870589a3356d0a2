/**
 * Decides how many jobs the claims of one connection may deliver under a queue's rate and timed pause.
 *
 * An idle claim waits for messages while there is room, and counts them when they come. So idle workers use
 * none of the rate. With a backlog, all workers would pull for the same room, so a claim reserves its share
 * first. All workers together get about one write through per round trip. Therefore a fast worker reserves
 * for several claims at once.
 *
 * @module
 */
import { ignoreRejection } from "../../kit/core.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import {
  type Ledger,
  type LedgerRoom,
  type RateUse,
  RESERVED_MS,
  roomIn,
  type ServerTimeRange,
  UNLIMITED,
  withClosed,
  withUses,
} from "./ledger.ts";
import type { ThrottledQueue } from "./throttle.ts";

/** One reservation covers at most this many claims, and this many milliseconds of the rate. */
const MAX_CLAIMS = 16;
const MAX_SHARE_MS = 125;

interface OwnReservation {
  readonly id: string;
  readonly uses: RateUse[];
  readonly isForSeveral: boolean;
  /** Unix milliseconds of the server's clock. */
  until: number;
  left: number;
}

export class RateGate {
  /** True if the next pull will probably find jobs. */
  expectsJobs = false;
  readonly #queue: ThrottledQueue;
  #own: OwnReservation | undefined;
  /** The uses of the reservations that the next write closes. */
  readonly #ended = new Map<string, readonly RateUse[]>();
  /** For how many claims to reserve. It grows while the worker comes back quickly. */
  #claims = 1;
  /** Set from a grant until the next claim, on the broker's clock. */
  #grantedAt: number | undefined;

  constructor(queue: ThrottledQueue) {
    this.#queue = queue;
  }

  /** The room as far as it is known without a request. */
  get room(): LedgerRoom {
    const { throttle, clock } = this.#queue;
    if (!throttle.isOn || clock.isUnread) return UNLIMITED;
    const jobs = this.#reserved;
    return jobs > 0 ? { jobs, waitMs: 0 } : roomIn(throttle.ledger.value ?? {}, throttle.now());
  }

  /** Returns how many messages a claim may pull. With a reservation it must call `grant` without waiting. */
  async allow(api: JetStreamApi, max: number): Promise<{ jobs: number; isReserved: boolean }> {
    const wanted = this.#toReserve(max);
    if (this.#reserved === 0) {
      await this.#queue.throttle.refresh(api);
      const isScarce = this.room.jobs < max * MAX_CLAIMS;
      if (this.expectsJobs && (isScarce || wanted > max)) await this.#reserve(api, wanted, wanted > max);
      else await this.#count(api, 0);
    }
    // On a slow link a new reservation may have expired already. `grant` then counts the messages anew.
    const left = this.#own?.left ?? 0;
    return { jobs: Math.min(max, left || this.room.jobs), isReserved: left > 0 };
  }

  /** Returns how many of a claim's messages may start, and counts them. */
  async grant(api: JetStreamApi, messages: number): Promise<number> {
    const { throttle } = this.#queue;
    let jobs = messages;
    if (this.#own?.isForSeveral && this.expectsJobs && messages <= this.#reserved) {
      this.#own.left -= messages;
      this.#own.uses.push([throttle.now().latest, messages]);
    } else {
      await throttle.refresh(api);
      jobs = await this.#count(api, messages);
    }
    if (jobs > 0) this.#grantedAt = this.#queue.now();
    return jobs;
  }

  /** How many jobs may start without a write. A pause or a new rate ends a reservation. */
  get #reserved(): number {
    const { throttle } = this.#queue;
    const own = this.#own;
    if (own === undefined || throttle.now().latest > own.until || throttle.pauseLeftMs > 0) return 0;
    return throttle.ledger.value?.reservations?.some(({ id }) => id === own.id) ? own.left : 0;
  }

  #toReserve(max: number): number {
    if (this.#grantedAt !== undefined) {
      const fitting = Math.floor(RESERVED_MS / 2 / (this.#queue.now() - this.#grantedAt));
      this.#claims = Math.max(1, Math.min(MAX_CLAIMS, 2 * this.#claims, fitting));
      this.#grantedAt = undefined;
    }
    const { jobs = 0, perMs = 1 } = this.#queue.throttle.ledger.value?.rate ?? {};
    return Math.max(max, Math.min(max * this.#claims, Math.floor((jobs * MAX_SHARE_MS) / perMs)));
  }

  async #reserve(api: JetStreamApi, wanted: number, isForSeveral: boolean): Promise<void> {
    const id = crypto.randomUUID();
    const own: OwnReservation = { id, uses: [], isForSeveral, until: 0, left: 0 };
    try {
      own.left = await this.#take(api, wanted, (ledger, jobs, now) => {
        own.until = now.latest + RESERVED_MS;
        const others = ledger.reservations?.filter((one) => one.id !== id) ?? [];
        return { ...ledger, reservations: [...others, { id, jobs, until: own.until }] };
      });
    } finally {
      // A write that failed may have been stored, so it has to be closed too.
      this.#replace(own);
    }
    if (own.left === 0) return;
    // The worker may be too busy to claim again.
    api.session.timer.start(RESERVED_MS, () => {
      if (this.#own === own) ignoreRejection(this.#count(api, 0));
    });
  }

  #count(api: JetStreamApi, wanted: number): Promise<number> {
    return this.#take(api, wanted, (ledger, jobs, now) => withUses(ledger, [[now.latest, jobs]], now));
  }

  /** Closes this connection's reservations, and takes room for up to `wanted` jobs. Returns for how many. */
  async #take(
    api: JetStreamApi,
    wanted: number,
    record: (ledger: Ledger, jobs: number, now: ServerTimeRange) => Ledger,
  ): Promise<number> {
    const { throttle } = this.#queue;
    this.#replace(undefined);
    if (!throttle.isOn) return wanted;
    const ended = new Map(this.#ended);
    let jobs = 0;
    await throttle.ledger.update(api, (stored = {}) => {
      const now = throttle.now();
      const ledger = withClosed(stored, ended, now);
      jobs = Math.min(wanted, roomIn(ledger, now).jobs);
      if (jobs > 0 && ledger.rate !== undefined) return record(ledger, jobs, now);
      return ledger === stored ? undefined : ledger;
    });
    for (const id of ended.keys()) this.#ended.delete(id);
    return jobs;
  }

  #replace(next: OwnReservation | undefined): void {
    if (this.#own !== undefined) this.#ended.set(this.#own.id, this.#own.uses);
    this.#own = next;
  }
}
