/**
 * The memory broker behind a link that can delay, lose, repeat, hang and refuse requests, and that records
 * them. It can also lack capabilities, or hold claims open like a broker with `waits`.
 *
 * @module
 */
import { MemoryBroker } from "../../adapters/memory.ts";
import type {
  Broker,
  BrokerLimits,
  BrokerQueue,
  Capability,
  ClaimReply,
  ClaimRequest,
  Enqueued,
  ExchangeReply,
  ExchangeRequest,
  NewJob,
  QueueSettings,
  QueueSizes,
  RenewResult,
  Settlement,
  SettleResult,
  Watch,
} from "../../src/broker.ts";
import { BrokerError, BrokerRefusedError } from "../../src/errors.ts";
import type { Platform } from "../../src/platform.ts";

export type Verb =
  "open" | "enqueue" | "claim" | "settle" | "renew" | "exchange" | "abandon" | "watch" | "sizes" | "pause";

/** A request, as the link saw it. */
export interface Asked {
  readonly verb: Verb;
  readonly queue: string;
  /** When it was sent, in milliseconds of the platform's clock. */
  readonly at: number;
  /** The number of earlier requests with this verb. */
  readonly nth: number;
  /** The claim, alone or in an exchange. */
  readonly claim: ClaimRequest | undefined;
  readonly settle: readonly Settlement[];
  readonly renew: readonly string[];
  readonly abandon: readonly string[];
  readonly enqueue: { readonly requestId: string; readonly jobs: readonly NewJob[] } | undefined;
  /** When its response or its error arrived. */
  answeredAt: number | undefined;
}

/**
 * The effect of the link on a request:
 * - `lost`: it never arrives, and fails.
 * - `replyLost`: it takes effect, then fails.
 * - `hangs`, `hangsAfter`: the same two, but without any response.
 * - `repeated`: it arrives twice.
 * - `refused`: a final error.
 * - `full`: an error after which nothing has changed.
 * - `throws`: the adapter throws instead of rejecting.
 */
export type Fault =
  | "lost"
  | "replyLost"
  | "hangs"
  | "hangsAfter"
  | "repeated"
  | "refused"
  | "full"
  | "throws"
  | { readonly delayMs: number; readonly replyMs?: number };

export interface FaultyOptions {
  readonly platform: Platform;
  /** The memory broker. Default: a new one on the platform's clock. */
  readonly engine?: MemoryBroker;
  /** The round trip in milliseconds, half of it each way. Default 0. */
  readonly roundTripMs?: number;
  readonly lacks?: readonly Capability[];
  /** True to keep a history. An overview is logged as `sizes`. */
  readonly history?: boolean;
  /** True if the broker holds claims open. Then it has no `exchange` and no `wake`. Default false. */
  readonly waits?: boolean;
  readonly limits?: Partial<BrokerLimits>;
  /** True if the broker cannot say when the next job is due. Default false. */
  readonly blind?: boolean;
  /** True if `requests` counts, as for a broker over HTTP. Default true. */
  readonly counts?: boolean;
}

/** The text of all the link's own errors. */
export const LINK_FAULT = "the link failed";

export class FaultyBroker implements Broker {
  readonly name = "faulty";
  readonly capabilities: ReadonlySet<Capability>;
  readonly engine: MemoryBroker;
  readonly log: Asked[] = [];
  readonly limits: Partial<BrokerLimits>;
  readonly waits: boolean;
  readonly blind: boolean;
  readonly #options: FaultyOptions;
  readonly #platform: Platform;
  readonly #counts = new Map<Verb, number>();
  roundTripMs: number;
  /** Decides the effect on a request. Undefined lets it pass. */
  fault: (asked: Asked) => Fault | undefined = () => undefined;
  /** Breaks all watches, like a lost subscription. */
  readonly breakWatches = new Set<(error: Error) => void>();
  /** Runs before a watch is closed. */
  closeWatch: () => Promise<void> = () => Promise.resolve();
  isClosed = false;
  /** Additional requests, for a broker whose scripts must be loaded first. */
  taught = 0;
  /** Identifies this link in its world. */
  readonly lineId: string;

  constructor(options: FaultyOptions) {
    const { platform, waits = false, lacks = [] } = options;
    this.#options = options;
    this.#platform = platform;
    this.lineId = platform.randomId();
    this.waits = waits;
    this.blind = options.blind ?? false;
    this.limits = options.limits ?? {};
    this.roundTripMs = options.roundTripMs ?? 0;
    this.engine =
      options.engine ?? new MemoryBroker({ now: () => platform.now(), wallNow: () => platform.wallNow() });
    const has = new Set(this.engine.capabilities);
    for (const one of waits ? ([...lacks, "exchange", "wake"] as const) : lacks) has.delete(one);
    if (!options.history) has.delete("history");
    if (waits) has.add("waits");
    this.capabilities = has;
  }

  get requests(): number {
    return this.#options.counts === false ? 0 : this.log.length + this.taught;
  }

  /** Returns the number of requests with these verbs. Default: all. */
  count(...verbs: Verb[]): number {
    return verbs.length === 0 ? this.log.length : this.of(...verbs).length;
  }

  /** Returns the requests with these verbs. */
  of(...verbs: Verb[]): Asked[] {
    return this.log.filter((asked) => verbs.includes(asked.verb));
  }

  /** Returns the requests that claimed jobs. */
  get claims(): Asked[] {
    return this.log.filter((asked) => asked.claim !== undefined);
  }

  /** Returns another link to the same broker. */
  another(options: Partial<FaultyOptions> = {}): FaultyBroker {
    return new FaultyBroker({ ...this.#options, engine: this.engine.connect(), ...options });
  }

  queue(name: string, settings: QueueSettings): BrokerQueue {
    return new FaultyQueue(this, this.#platform, this.engine.queue(name, settings));
  }

  async close(): Promise<void> {
    this.isClosed = true;
    await this.engine.close();
  }

  /** Sends a request over the link. */
  send<T>(asked: Partial<Asked> & { verb: Verb; queue: string }, act: () => Promise<T>): Promise<T> {
    const nth = this.#counts.get(asked.verb) ?? 0;
    this.#counts.set(asked.verb, nth + 1);
    const entry: Asked = {
      claim: undefined,
      settle: [],
      renew: [],
      abandon: [],
      enqueue: undefined,
      answeredAt: undefined,
      ...asked,
      at: this.#platform.now(),
      nth,
    };
    this.log.push(entry);
    const fault = this.fault(entry);
    if (fault === "throws") throw new BrokerError(this.name, asked.verb, LINK_FAULT);
    return this.#travel(entry, fault, act).finally(() => {
      entry.answeredAt = this.#platform.now();
    });
  }

  async #travel<T>(entry: Asked, fault: Fault | undefined, act: () => Promise<T>): Promise<T> {
    const there = typeof fault === "object" ? fault.delayMs : this.roundTripMs / 2;
    const back = typeof fault === "object" ? (fault.replyMs ?? 0) : this.roundTripMs / 2;
    const failure = () => new BrokerError(this.name, entry.verb, LINK_FAULT);
    await this.#wait(there);
    if (fault === "hangs") return new Promise<T>(() => {});
    if (fault === "lost") throw failure();
    if (fault === "refused") throw new BrokerRefusedError(this.name, entry.verb, "keys may be evicted");
    const result = await act();
    if (fault === "full") throw new BrokerError(this.name, entry.verb, LINK_FAULT, { unchanged: true });
    if (fault === "repeated") await act();
    if (fault === "hangsAfter") return new Promise<T>(() => {});
    await this.#wait(back);
    if (fault === "replyLost") throw failure();
    return result;
  }

  #wait(ms: number): Promise<void> {
    if (ms <= 0) return Promise.resolve();
    return new Promise((resolve) => {
      this.#platform.setTimer(ms, resolve);
    });
  }
}

/** How often a broker with `waits` checks for jobs, in milliseconds. */
const WAIT_STEP_MS = 5;

class FaultyQueue implements BrokerQueue {
  readonly name: string;
  readonly limits: BrokerLimits;
  readonly #broker: FaultyBroker;
  readonly #platform: Platform;
  readonly #inner: BrokerQueue;
  #probes = 0;
  readonly exchange?: NonNullable<BrokerQueue["exchange"]>;
  readonly abandon?: NonNullable<BrokerQueue["abandon"]>;
  readonly watch?: NonNullable<BrokerQueue["watch"]>;
  readonly sizes?: NonNullable<BrokerQueue["sizes"]>;
  readonly overview?: NonNullable<BrokerQueue["overview"]>;
  readonly pause?: NonNullable<BrokerQueue["pause"]>;

  constructor(broker: FaultyBroker, platform: Platform, inner: BrokerQueue) {
    this.#broker = broker;
    this.#platform = platform;
    this.#inner = inner;
    this.name = inner.name;
    this.limits = { ...inner.limits, ...broker.limits };
    const { capabilities } = broker;
    if (capabilities.has("exchange")) this.exchange = (request) => this.#exchange(request);
    if (capabilities.has("abandon")) this.abandon = (leaseIds) => this.#abandon(leaseIds);
    if (capabilities.has("wake")) this.watch = (...calls) => this.#watch(...calls);
    if (capabilities.has("full")) this.sizes = () => this.#sizes();
    if (capabilities.has("history"))
      this.overview = () => broker.send({ verb: "sizes", queue: this.name }, () => inner.overview!());
    if (capabilities.has("full"))
      this.pause = (forMs) =>
        broker.send({ verb: "pause", queue: this.name }, async () => inner.pause?.(forMs));
  }

  get memo(): string | undefined {
    return this.#inner.memo;
  }

  open(): Promise<void> {
    return this.#broker.send({ verb: "open", queue: this.name }, () => this.#inner.open());
  }

  enqueue(requestId: string, jobs: readonly NewJob[]): Promise<readonly Enqueued[]> {
    return this.#broker.send({ verb: "enqueue", queue: this.name, enqueue: { requestId, jobs } }, () =>
      this.#inner.enqueue(requestId, jobs),
    );
  }

  claim(request: ClaimRequest): Promise<ClaimReply> {
    return this.#broker.send({ verb: "claim", queue: this.name, claim: request }, async () => {
      if (this.#broker.waits) await this.#somethingThere(request);
      return this.#seen(await this.#inner.claim(request));
    });
  }

  #seen(reply: ClaimReply): ClaimReply {
    return this.#broker.blind ? { ...reply, nextDueMs: undefined } : reply;
  }

  settle(settle: readonly Settlement[]): Promise<readonly SettleResult[]> {
    return this.#broker.send({ verb: "settle", queue: this.name, settle: [...settle] }, () =>
      this.#inner.settle(settle),
    );
  }

  renew(renew: readonly string[]): Promise<readonly RenewResult[]> {
    return this.#broker.send({ verb: "renew", queue: this.name, renew: [...renew] }, () =>
      this.#inner.renew(renew),
    );
  }

  #exchange(request: ExchangeRequest): Promise<ExchangeReply> {
    const { settle, renew, claim } = request;
    return this.#broker.send(
      { verb: "exchange", queue: this.name, settle: [...settle], renew: [...renew], claim },
      async () => {
        const reply = await (this.#inner.exchange as NonNullable<BrokerQueue["exchange"]>)(request);
        return reply.claimed === undefined ? reply : { ...reply, claimed: this.#seen(reply.claimed) };
      },
    );
  }

  #abandon(leaseIds: readonly string[]): Promise<void> {
    return this.#broker.send({ verb: "abandon", queue: this.name, abandon: [...leaseIds] }, () =>
      (this.#inner.abandon as NonNullable<BrokerQueue["abandon"]>)(leaseIds),
    );
  }

  #watch(...calls: Parameters<NonNullable<BrokerQueue["watch"]>>): Promise<Watch> {
    const [, onEnd] = calls;
    return this.#broker.send({ verb: "watch", queue: this.name }, async () => {
      const watch = await (this.#inner.watch as NonNullable<BrokerQueue["watch"]>)(...calls);
      const { breakWatches } = this.#broker;
      const breaking = (error: Error) => {
        breakWatches.delete(breaking);
        void watch.close();
        onEnd(error);
      };
      breakWatches.add(breaking);
      return {
        close: async () => {
          breakWatches.delete(breaking);
          await this.#broker.closeWatch();
          await watch.close();
        },
      };
    });
  }

  #sizes(): Promise<QueueSizes> {
    return this.#broker.send({ verb: "sizes", queue: this.name }, () =>
      (this.#inner.sizes as NonNullable<BrokerQueue["sizes"]>)(),
    );
  }

  /**
   * Waits until a claim would return something. Only a claim can tell, because it takes back expired jobs. So
   * it makes one and reverts it.
   */
  async #somethingThere({ waitMs, signal }: ClaimRequest): Promise<void> {
    const end = this.#platform.now() + waitMs;
    for (;;) {
      this.#probes += 1;
      const leaseId = `probe-${this.#broker.lineId}-${this.#probes}`;
      const { deliveries } = await this.#inner.claim({ leaseId, max: 1, waitMs: 0 });
      if (deliveries.length > 0) await this.#inner.abandon?.([leaseId]);
      if (deliveries.length > 0 || signal?.aborted === true || this.#platform.now() >= end) return;
      await new Promise<void>((resolve) => {
        this.#platform.setTimer(WAIT_STEP_MS, resolve);
      });
    }
  }
}
