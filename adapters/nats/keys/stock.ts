/**
 * Makes the next jobs ready for the keys that claims have met.
 *
 * Such a refill takes about ten round trips. To hide them, the keys with a backlog share a stock: as many ready
 * jobs as the workers finish during two refills. Another key's job waits behind that stock, so it is about a
 * second of work at most. With slow jobs or a nearby server, each key has one ready job.
 *
 * @module
 */
import { allEnded } from "../../kit/core.ts";
import type { NatsClaim } from "../delivery/claim.ts";
import type { Consumer } from "../delivery/consumers.ts";
import type { PulledJob } from "../messages/pulled_job.ts";
import type { NatsQueueState } from "../queue_state.ts";
import { Backlogs } from "./backlogs.ts";
import { Pace } from "./pace.ts";
import type { Advanced, KeyTurns } from "./turns.ts";

/** A server is nearby if a round trip takes less. A claim then waits for its refill. */
const NEARBY_MS = 4;
/** The stock lasts for this many round trips, unless they take longer than `MAX_STOCK_MS`. */
const STOCK_TRIPS = 30;
const MAX_STOCK_MS = 1_000;
const MAX_STOCK = 256;
/** The most jobs of a key that a claim waits for at once, beyond its share of the stock. */
const MAX_AWAITED = { nearby: 64, far: 16 } as const;

/** Resolves with each key's result, or with none after a failure. */
type Refill = Promise<ReadonlyMap<string, Advanced>>;

interface PlannedRefill {
  /** How many jobs each key should have ready. */
  readonly counts: Map<string, number>;
  readonly refill: Refill;
}

export class KeyStock {
  readonly #queue: NatsQueueState;
  readonly #turns: KeyTurns;
  readonly #paces = new Map<Consumer, Pace>();
  readonly #backlogs = new Backlogs();
  /** The last claimed job of each key, until its refill has ended. */
  readonly #newest = new Map<string, PulledJob>();
  /** Refills run one at a time, because two of one key would conflict. Later claims share the next one. */
  #running: Refill | undefined;
  #next: PlannedRefill | undefined;

  constructor(queue: NatsQueueState, turns: KeyTurns) {
    this.#queue = queue;
    this.#turns = turns;
  }

  /** Resolves when the refill in flight has ended. Undefined if there is none. */
  get refilling(): Promise<unknown> | undefined {
    return this.#running ?? this.#next?.refill;
  }

  /**
   * Refills the keys of a claim's messages. Never rejects, because a verdict advances its key if this fails.
   *
   * @param missing how many more jobs the claim wants.
   * @returns `beside` at once if the claim should not wait. Otherwise whether the keys have ready jobs.
   */
  async refill(claim: NatsClaim, missing: number): Promise<"beside" | "ready" | "empty"> {
    const { timeoutMs } = claim;
    const messages = claim.messages.filter(({ isKeyFull }) => !isKeyFull);
    const keys = new Set(messages.flatMap(({ key }) => key ?? []));
    const tripMs = messages[0]?.session?.roundTripMs ?? 0;
    const isFar = tripMs >= NEARBY_MS && claim.request.jobsPerSecond !== undefined;
    const shares = isFar ? this.#shares(claim, missing, tripMs) : new Map<string, number>();
    const isBeside = isFar && [...shares.values()].reduce((sum, share) => sum + share, 0) >= missing;
    const awaited = Math.min(isFar ? MAX_AWAITED.far : MAX_AWAITED.nearby, missing / keys.size);
    const { counts, refill } = this.#plan(timeoutMs / 4);
    for (const [key, share] of shares) counts.set(key, Math.floor(share));
    for (const key of keys) {
      const share = shares.get(key) ?? 0;
      counts.set(key, Math.max(1, Math.floor(isBeside ? Math.max(share, awaited) : share + awaited)));
    }
    for (const message of messages)
      if (message.key !== undefined) this.#follow(message, message.key, shares.get(message.key) ?? 0, refill);
    if (isBeside) return "beside";
    const refilled = await refill;
    return [...keys].some((key) => refilled.get(key)?.ready) ? "ready" : "empty";
  }

  /** Gives a message its `endTurn`. */
  #follow(message: PulledJob, key: string, share: number, refill: Refill): void {
    const queue = this.#queue;
    const claimedAt = queue.now();
    this.#newest.set(key, message);
    void refill.then(() => this.#newest.get(key) === message && this.#newest.delete(key));
    message.endTurn = async (hasRun) => {
      if (hasRun) this.#backlogs.ended(key, claimedAt, queue.now());
      const { perKey, hasKeyLimits } = queue.throttle.ledger.value ?? {};
      if (perKey?.running || hasKeyLimits) return Math.max(1, Math.floor(share));
      // If the worker dies, the redelivery of the newer job advances the key.
      if ((this.#newest.get(key) ?? message) !== message) return 0;
      return (await refill).get(key)?.needsAck === false ? 0 : 1;
    };
  }

  /** Returns each key's share of the stock. */
  #shares({ messages, request }: NatsClaim, missing: number, tripMs: number): Map<string, number> {
    const { throttle, places } = this.#queue;
    // A rate can stop the claims at any time, and the stock would use up its next period.
    if (throttle.ledger.value?.rate !== undefined) return new Map();
    const at = this.#queue.now();
    // The last one has the lowest priority, whose jobs go slowest.
    const { consumer, info } = messages.findLast(({ key }) => key !== undefined) as PulledJob;
    const pace = this.#paces.get(consumer) ?? new Pace();
    this.#paces.set(consumer, pace);
    const jobs = messages.filter((one) => one.consumer === consumer).length;
    // Under `limits.running`, more ready jobs would not keep all slots busy.
    const claim = { at, jobs, number: info.number, isShort: missing > 0 && !places.isOn };
    const { perMs, workers } = pace.after(claim, (request.jobsPerSecond ?? 0) / 1_000);
    const stock = Math.min(MAX_STOCK, perMs * Math.min(MAX_STOCK_MS, STOCK_TRIPS * tripMs));
    // Many other jobs are ready, and keep the workers busy.
    if (info.pending > 2 * stock) return new Map();
    return this.#backlogs.shares(stock, workers, at);
  }

  #plan(timeoutMs: number): PlannedRefill {
    if (this.#next !== undefined) return this.#next;
    const counts = new Map<string, number>();
    const refill: Refill = Promise.resolve(this.#running).then(async () => {
      [this.#running, this.#next] = [refill, undefined];
      const result = await this.#advance(counts, timeoutMs).catch(() => new Map<string, Advanced>());
      this.#running = undefined;
      return result;
    });
    this.#next = { counts, refill };
    return this.#next;
  }

  async #advance(counts: ReadonlyMap<string, number>, timeoutMs: number): Refill {
    const api = await this.#queue.api("claim", timeoutMs);
    const advancing = [...counts].map(async ([key, count]) => {
      const advanced = await this.#turns.advance(api, { key, count });
      this.#backlogs.refilled(key, advanced.ready, this.#queue.now());
      return [key, advanced] as const;
    });
    return new Map(await allEnded(advancing));
  }
}
