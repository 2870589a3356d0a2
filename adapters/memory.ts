/**
 * Keeps jobs in memory. Has every capability except `waits`. Jobs are lost when the process ends.
 *
 * It has no timer and no clock of its own. Tests and simulations can move the time as they like: a claim
 * first moves the jobs that came due.
 *
 * @example
 * ```ts
 * const broker = new MemoryBroker({ now: () => performance.now(), wallNow: () => Date.now() });
 * ```
 *
 * @module
 */

import type {
  Broker,
  BrokerQueue,
  Capability,
  QueueOutlook,
  QueueSettings,
  SurveyedQueue,
} from "../src/broker.ts";
import { checkedQueue, closedError } from "./kit/checked_queue.ts";
import type { Diagnostics } from "./kit/core.ts";
import { ALL_BUT_WAITS } from "./kit/offers.ts";
import { type MemoryConnection, MemoryQueue } from "./memory/queue.ts";
import { type Instant, QueueStore } from "./memory/store.ts";

export interface MemoryBrokerOptions {
  /**
   * Returns the time in milliseconds. It decides about leases, delays and dedupe windows, and must never go
   * back.
   */
  readonly now: () => number;
  /** Returns Unix milliseconds, for times that people see, such as `enqueuedAt`. Default `now`. */
  readonly wallNow?: () => number;
}

/** The clock and the queues that several connections share. */
interface Engine {
  readonly now: () => number;
  readonly wallNow: () => number;
  readonly queues: Map<string, QueueStore>;
}

/** A connection to queues in the memory of this process. */
export class MemoryBroker implements Broker {
  readonly name = "memory";
  readonly capabilities: ReadonlySet<Capability> = ALL_BUT_WAITS;
  /** Always 0: the engine needs no requests. */
  readonly requests = 0;
  #engine: Engine;
  isClosed = false;
  readonly #watches = new Set<() => void>();
  readonly #connection: MemoryConnection;

  constructor({ now, wallNow = now }: MemoryBrokerOptions) {
    this.#engine = { now, wallNow, queues: new Map() };
    this.#connection = {
      at: (): Instant => ({ now: this.#engine.now(), wall: this.#engine.wallNow() }),
      keep: (end) => {
        this.#watches.add(end);
        return () => {
          this.#watches.delete(end);
          end();
        };
      },
    };
  }

  /** Returns another connection to the same queues. Each is closed on its own. */
  connect(): MemoryBroker {
    const other = new MemoryBroker({ now: this.#engine.now, wallNow: this.#engine.wallNow });
    other.#engine = this.#engine;
    return other;
  }

  queue(name: string, settings: QueueSettings): BrokerQueue {
    return checkedQueue(
      this,
      name,
      settings,
      () => new MemoryQueue(name, settings, this.#store(name), this.#connection),
    );
  }

  #store(name: string): QueueStore {
    const { queues } = this.#engine;
    const store =
      queues.get(name) ?? new QueueStore(name, (other) => this.#store(other), this.#connection.at);
    queues.set(name, store);
    return store;
  }

  async queues(): Promise<readonly string[]> {
    if (this.isClosed) throw closedError(this.name, "list queues");
    return [...this.#engine.queues.keys()].sort();
  }

  async survey(queues: readonly SurveyedQueue[]): Promise<readonly QueueOutlook[]> {
    if (this.isClosed) throw closedError(this.name, "survey");
    const now = this.#engine.now();
    return queues.map(
      (asked) => this.#engine.queues.get(asked.name)?.outlook(asked, now) ?? { kind: "unknown" },
    );
  }

  diagnostics(): Diagnostics {
    return { deleteScratch: async (name) => void this.#engine.queues.delete(name) };
  }

  async close(): Promise<void> {
    this.isClosed = true;
    for (const end of this.#watches) end();
    this.#watches.clear();
  }
}
