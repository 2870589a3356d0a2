/**
 * A memory broker that can go back to an earlier state. It repeats the earlier requests on an empty store.
 *
 * @module
 */
import { MemoryBroker } from "../../../../adapters/memory.ts";
import type { Broker, BrokerQueue, ExchangeRequest } from "../../../../src/broker.ts";

export class Failover {
  #requests: { at: number; isWrite: boolean; repeat(): unknown }[] = [];
  /** Ends each watch of the current store. */
  readonly #watches: ((error: Error) => void)[] = [];
  readonly #now: () => number;
  #pastTime: number | undefined;
  #store: MemoryBroker = this.#empty();

  constructor(now: () => number) {
    this.#now = now;
  }

  #empty(): MemoryBroker {
    return new MemoryBroker({ now: () => this.#pastTime ?? this.#now() });
  }

  connect(): Broker {
    const queue: Broker["queue"] = (name, settings) => {
      const opened = new Map<MemoryBroker, BrokerQueue>();
      const current = (): BrokerQueue => {
        if (!opened.has(this.#store)) opened.set(this.#store, this.#store.queue(name, settings));
        return opened.get(this.#store)!;
      };
      return new Proxy({} as BrokerQueue, {
        get: (_, verb: keyof BrokerQueue) => {
          if (typeof current()[verb] !== "function") return current()[verb];
          return (...args: unknown[]) => {
            const repeat = () => Reflect.apply(current()[verb] as () => unknown, current(), args);
            const settled = verb === "exchange" ? (args[0] as ExchangeRequest).settle : [];
            const isWrite = verb === "settle" || settled.length > 0;
            if (verb === "watch") this.#watches.push(args[1] as (error: Error) => void);
            else this.#requests.push({ at: this.#now(), isWrite, repeat });
            return repeat();
          };
        },
      });
    };
    return {
      name: "memory",
      capabilities: this.#store.capabilities,
      requests: 0,
      queue,
      close: async () => {},
    };
  }

  get requests(): number {
    return this.#requests.length;
  }

  /** Returns the number of requests before the last few that carried saves or verdicts. */
  before(writes: number): number {
    const places = this.#requests.flatMap(({ isWrite }, place) => (isWrite ? place : []));
    return places.at(-writes) ?? places[0] ?? this.requests;
  }

  /** Keeps this many requests, and returns the time of the last one. Nobody may use the store meanwhile. */
  async keep(count: number): Promise<number> {
    const kept = this.#requests.slice(0, count);
    this.#requests = [...kept];
    this.#store = this.#empty();
    for (const { at, repeat } of kept) {
      this.#pastTime = at;
      await repeat();
    }
    this.#pastTime = undefined;
    for (const end of this.#watches.splice(0)) end(new Error("The connection has ended"));
    return kept.at(-1)!.at;
  }
}
