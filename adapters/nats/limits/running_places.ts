/**
 * `limits.running`: one value in the state says how many places each lease has, and until when.
 *
 * A crash cannot break this. A claim takes its places by compare-and-set before its jobs start, and a lease
 * gives them back only after its verdicts. Each write states a lease's number, so a repeat changes nothing.
 * Places end a little after their lease, and are renewed with it. So those of a dead or frozen worker return
 * by themselves, and that worker cannot free the places of others when it wakes up.
 *
 * @module
 */
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import type { NatsSession } from "../connection/session.ts";
import type { NatsLease } from "../delivery/leases.ts";
import { CombinedChanges } from "../state/combined.ts";
import { Watched } from "../state/watched.ts";
import { type LedgerRoom, UNLIMITED } from "./ledger.ts";
import type { ThrottledQueue } from "./throttle.ts";

interface LeasePlaces {
  readonly lease: string;
  readonly jobs: number;
  /** Unix milliseconds of the server's clock. */
  readonly until: number;
}

type Taken = readonly LeasePlaces[];
type LimitedQueue = ThrottledQueue & { readonly leaseMs: number };

export class Places {
  readonly taken: Watched<Taken>;
  readonly #queue: LimitedQueue;
  readonly #changes = new CombinedChanges<Taken>();
  /** The most places that each lease of this connection may have. A write that failed may have been stored. */
  readonly #own = new Map<string, number>();
  #readOver: NatsSession | undefined;

  constructor(queue: LimitedQueue, changed: () => void) {
    this.#queue = queue;
    this.taken = new Watched(queue.store, "running", changed);
  }

  get isOn(): boolean {
    return this.#limit < Infinity;
  }

  get hasAny(): boolean {
    return this.#own.size > 0;
  }

  /** The room as far as it is known without a request. */
  get room(): LedgerRoom {
    if (!this.isOn || this.#queue.clock.isUnread) return UNLIMITED;
    const live = this.#live(this.taken.value);
    const jobs = this.#roomBeside(live);
    const waitMs = Math.min(...live.map(({ until }) => until)) - this.#queue.throttle.now().earliest;
    return { jobs, waitMs: jobs > 0 ? 0 : Math.max(1, waitMs) };
  }

  /** Brings `room` up to date. A claim that pulls too many jobs has to release them, out of their order. */
  async refresh(api: JetStreamApi): Promise<void> {
    const mustRead = this.taken.isStale || this.#readOver !== api.session;
    await Promise.all([mustRead && this.taken.read(api), this.#queue.readClock(api)]);
    this.#readOver = api.session;
    this.taken.keepFresh(api.session, api.timeoutMs);
  }

  /** Gives the lease of a claim up to `wanted` places in all. Returns how many it has. */
  async take(api: JetStreamApi, lease: string, wanted: number): Promise<number> {
    if (wanted === 0 && !this.#own.has(lease)) return 0;
    this.#own.set(lease, Infinity);
    let jobs = 0;
    await this.#change(api, lease, (own, others, until) => {
      jobs = Math.min(wanted, Math.max(own?.jobs ?? 0, this.#roomBeside(others)));
      return jobs === (own?.jobs ?? 0) ? undefined : { jobs, until };
    });
    this.#remember(lease, jobs);
    return jobs;
  }

  /**
   * Returns false if the lease's places have gone to others. A lease from before the limit gets its places.
   * It keeps them after the limit is removed, because the app's next deploy may restore that.
   */
  async renew(api: JetStreamApi, lease: NatsLease): Promise<boolean> {
    const hadPlaces = this.#own.has(lease.id);
    if (!hadPlaces && !this.isOn) return true;
    if (!hadPlaces) this.#own.set(lease.id, lease.open);
    let isHeld = true;
    await this.#change(api, lease.id, (own, others, until) => {
      isHeld = own !== undefined || !hadPlaces || lease.open <= this.#roomBeside(others);
      return isHeld ? { jobs: lease.open, until } : undefined;
    });
    return isHeld;
  }

  /** Gives back the places that this connection's leases no longer need. */
  async free(timeoutMs: number, neededBy: (lease: string) => number): Promise<void> {
    const spare = [...this.#own].filter(([lease, jobs]) => neededBy(lease) < jobs);
    if (spare.length === 0) return;
    const api = await this.#queue.api("settle", timeoutMs);
    const freeing = spare.map(async ([lease]) => {
      let jobs = Infinity;
      await this.#change(api, lease, (own) => {
        jobs = neededBy(lease);
        return own && jobs < own.jobs ? { jobs, until: own.until } : undefined;
      });
      this.#remember(lease, Math.max(jobs, neededBy(lease)));
    });
    await Promise.all(freeing);
  }

  /** @param change gets the end of a new lease, and returns undefined to change nothing. */
  #change(
    api: JetStreamApi,
    lease: string,
    change: (
      own: LeasePlaces | undefined,
      others: Taken,
      until: number,
    ) => Omit<LeasePlaces, "lease"> | undefined,
  ): Promise<void> {
    const queue = this.#queue;
    const changed = (taken: Taken | undefined): Taken | undefined => {
      const live = this.#live(taken);
      const others = live.filter((one) => one.lease !== lease);
      const next = change(
        live.find((one) => one.lease === lease),
        others,
        queue.throttle.now().latest + queue.leaseMs,
      );
      return next && (next.jobs === 0 ? others : [...others, { ...next, lease }]);
    };
    return this.#changes.add("", changed, async (all) => {
      await queue.readClock(api);
      await this.taken.update(api, all);
    });
  }

  #remember(lease: string, jobs: number): void {
    if (jobs === 0) this.#own.delete(lease);
    else this.#own.set(lease, jobs);
  }

  get #limit(): number {
    return this.#queue.throttle.ledger.value?.running ?? Infinity;
  }

  #live(taken: Taken = []): Taken {
    const { earliest } = this.#queue.throttle.now();
    return taken.filter(({ until }) => until > earliest);
  }

  #roomBeside(taken: Taken): number {
    return Math.max(
      0,
      taken.reduce((room, { jobs }) => room - jobs, this.#limit),
    );
  }
}
