/**
 * One process of a worker: its connection to the memory broker and its timers, which can fail together.
 *
 * @module
 */
import type { MemoryBroker } from "../../../adapters/memory.ts";
import type { SimulatedPlatform } from "../../../runtimes/simulated.ts";
import type { Broker, BrokerQueue, ExchangeReply, Settlement } from "../../../src/broker.ts";
import { BrokerError } from "../../../src/errors.ts";
import type { Platform } from "../../../src/platform.ts";

/** The faults of a single request. A crash comes before or after the request has taken effect. */
export type LinkFault = "lost" | "replyLost" | "repeated" | "crashBefore" | "crashAfter";

export interface LinkOptions {
  readonly canAppend: boolean;
  /** True for a broker like NATS. It has no `exchange`, and only its connection is a request. */
  readonly isSocket?: boolean | undefined;
  readonly latencyMs: number;
  /** Called for each request. */
  fault(settlements: readonly Settlement[]): LinkFault | undefined;
  /** Called for each verdict or save that the broker has accepted. */
  stored(settlement: Settlement): void;
  crashed(): void;
}

const NEVER = new Promise<never>(() => {});

export class Link {
  readonly broker: Broker;
  readonly platform: Platform;
  isDead = false;
  /** All requests are lost until this time. */
  cutUntil = -1;
  #requests = 0;
  readonly #options: LinkOptions;
  readonly #clock: SimulatedPlatform;
  readonly #connection: MemoryBroker;

  constructor(engine: MemoryBroker, clock: SimulatedPlatform, options: LinkOptions) {
    this.#options = options;
    this.#clock = clock;
    this.#connection = engine.connect();
    const lacks = options.canAppend ? [] : ["append"];
    if (options.isSocket) lacks.push("exchange");
    const requests = () => (options.isSocket ? Math.min(1, this.#requests) : this.#requests);
    this.broker = {
      name: "link",
      capabilities: new Set([...engine.capabilities].filter((one) => !lacks.includes(one))),
      get requests() {
        return requests();
      },
      queue: (name, settings) => this.#wrap(this.#connection.queue(name, settings)),
      close: () => this.#connection.close(),
    };
    this.platform = {
      name: clock.name,
      limits: clock.limits,
      asyncContext: clock.asyncContext,
      clockStopsDuringCpu: false,
      now: () => clock.now(),
      wallNow: () => clock.wallNow(),
      setTimer: (ms, fn) => clock.setTimer(ms, () => this.isDead || fn()),
      random: () => clock.random(),
      randomId: () => clock.randomId(),
      fetch: (...request) => clock.fetch(...request),
      openWebSocket: () => clock.openWebSocket(),
      keepAlive: () => {},
      onStop: () => () => {},
    };
  }

  /** Takes this long, unless the process dies. Rejects at once if the signal is aborted. */
  io(ms: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      if (ms !== Infinity) this.platform.setTimer(ms, resolve);
      signal?.addEventListener("abort", () => this.isDead || reject(signal.reason));
    });
  }

  #wrap(queue: BrokerQueue): BrokerQueue {
    return new Proxy(queue, {
      get: (_, verb: keyof BrokerQueue) => {
        const method = queue[verb];
        if (typeof method !== "function") return method;
        return (...args: unknown[]) => this.#send(verb, args[0], () => Reflect.apply(method, queue, args));
      },
    });
  }

  async #send(verb: string, request: unknown, act: () => Promise<unknown>): Promise<unknown> {
    if (this.isDead) return NEVER;
    const { latencyMs, fault: faultOf, stored } = this.#options;
    const sent =
      verb === "exchange" ? (request as { settle: unknown }).settle : verb === "settle" ? request : [];
    const settlements = [...(sent as Settlement[])];
    this.#requests += 1;
    const isSetup = verb === "open" || verb === "watch";
    const fault = isSetup ? undefined : this.#clock.now() < this.cutUntil ? "lost" : faultOf(settlements);
    if (fault === "crashBefore") return this.#crash();
    if (fault === "lost") throw new BrokerError("link", verb, "the request was lost");
    const reply = await act();
    const results = verb === "exchange" ? (reply as ExchangeReply).settled : (reply as string[]);
    for (const [index, settlement] of settlements.entries())
      if (results[index] === "done" || (results[index] === "unseen" && settlement.verdict.kind === "save"))
        stored(settlement);
    if (fault === "crashAfter") return this.#crash();
    if (latencyMs > 0 && !isSetup) await this.io(latencyMs);
    if (fault === "repeated") await act();
    if (fault === "replyLost") throw new BrokerError("link", verb, "the reply was lost");
    return this.isDead ? NEVER : reply;
  }

  #crash(): Promise<never> {
    this.isDead = true;
    this.#options.crashed();
    return NEVER;
  }
}
