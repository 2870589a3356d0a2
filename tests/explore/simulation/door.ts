/**
 * The entrance to the broker. It runs each request on the broker and passes it to the model together with the
 * result.
 *
 * @module
 */
import type { SimulatedPlatform } from "../../../runtimes/simulated.ts";
import type {
  Broker,
  BrokerQueue,
  Capability,
  ClaimReply,
  ClaimRequest,
  ExchangeReply,
  ExchangeRequest,
  JobState,
  NewJob,
  QueueRules,
  QueueSettings,
  Settlement,
  Watch,
} from "../../../src/broker.ts";
import type { QueueModel } from "./model.ts";

/** Wraps a queue with a fault, to test the checker itself. */
export type Tamper = (queue: BrokerQueue) => BrokerQueue;

export class Door {
  readonly #engine: Broker;
  readonly #base: SimulatedPlatform;
  readonly #models: ReadonlyMap<string, QueueModel>;
  readonly #tamper: Tamper;
  readonly #keptRules: (rules: QueueRules) => QueueRules;
  readonly capabilities: ReadonlySet<Capability>;

  constructor(
    engine: Broker,
    base: SimulatedPlatform,
    models: ReadonlyMap<string, QueueModel>,
    tamper: Tamper = (queue) => queue,
    keptRules: (rules: QueueRules) => QueueRules = (rules) => rules,
  ) {
    this.#engine = engine;
    this.#base = base;
    this.#models = models;
    this.#tamper = tamper;
    this.#keptRules = keptRules;
    this.capabilities = engine.capabilities;
  }

  queue(name: string, settings: QueueSettings): DoorQueue {
    const rules = settings.rules && this.#keptRules(settings.rules);
    return new DoorQueue(
      this.#tamper(this.#engine.queue(name, { ...settings, rules })),
      this.#models.get(name) as QueueModel,
      this.#base,
    );
  }
}

type Full = Required<BrokerQueue>;

class DoorQueue {
  readonly name: string;
  readonly limits: BrokerQueue["limits"];
  readonly #queue: Full;
  readonly #model: QueueModel;
  readonly #base: SimulatedPlatform;

  constructor(queue: BrokerQueue, model: QueueModel, base: SimulatedPlatform) {
    this.name = queue.name;
    this.limits = queue.limits;
    this.#queue = queue as Full;
    this.#model = model;
    this.#base = base;
  }

  get memo(): string | undefined {
    return this.#queue.memo;
  }

  open(): Promise<void> {
    return this.#queue.open();
  }

  async enqueue(requestId: string, jobs: readonly NewJob[]): ReturnType<BrokerQueue["enqueue"]> {
    const now = this.#base.now();
    const answers = await this.#queue.enqueue(requestId, jobs);
    this.#model.enqueued(requestId, jobs, answers, now);
    return answers;
  }

  /**
   * @param connected returns true while the client is connected. A broker ends a waiting claim when its
   * connection ends.
   */
  async claim(holder: string, request: ClaimRequest, connected: () => boolean): Promise<ClaimReply> {
    if (request.waitMs > 0) {
      await this.#somethingThere(request);
      if (!connected()) return { deliveries: [] };
    }
    const now = this.#base.now();
    const reply = await this.#queue.claim(request);
    this.#model.claimed(holder, request, reply, now);
    return reply;
  }

  async settle(settlements: readonly Settlement[]): ReturnType<BrokerQueue["settle"]> {
    const now = this.#base.now();
    const results = await this.#queue.settle(settlements);
    this.#model.settled(settlements, results, now);
    return results;
  }

  async renew(leaseIds: readonly string[]): ReturnType<BrokerQueue["renew"]> {
    const now = this.#base.now();
    const results = await this.#queue.renew(leaseIds);
    this.#model.renewed(leaseIds, results, now);
    return results;
  }

  async exchange(holder: string, request: ExchangeRequest): Promise<ExchangeReply> {
    const now = this.#base.now();
    const reply = await this.#queue.exchange(request);
    this.#model.settled(request.settle, reply.settled, now);
    this.#model.renewed(request.renew, reply.renewed, now);
    if (request.claim !== undefined) {
      this.#model.claimed(holder, request.claim, reply.claimed ?? { deliveries: [] }, now);
    }
    return reply;
  }

  async abandon(leaseIds: readonly string[]): Promise<void> {
    const now = this.#base.now();
    await this.#queue.abandon(leaseIds);
    this.#model.abandoned(leaseIds, now);
  }

  /** @param forMs `undefined` for a pause until the queue is resumed. */
  async pause(forMs: number | undefined): Promise<void> {
    const now = this.#base.now();
    await this.#queue.pause(forMs);
    this.#model.paused(now + (forMs ?? Number.POSITIVE_INFINITY));
  }

  async resume(): Promise<void> {
    await this.#queue.resume();
    this.#model.resumed();
  }

  async redrive(): Promise<void> {
    this.#model.redriven(await this.#queue.redrive({ limit: 100_000 }));
  }

  async cancel(id: string): ReturnType<Full["cancel"]> {
    const now = this.#base.now();
    const state = await this.#queue.cancel(id);
    this.#model.cancelledOne(id, state, now);
    return state;
  }

  find(id: string, states?: readonly JobState[]): ReturnType<Full["find"]> {
    return this.#queue.find(id, states);
  }

  /** Only `keepDead` uses refs here. */
  async changeRefs(action: "delete", refs: readonly string[]): Promise<readonly string[]> {
    const listed = await this.#queue.findRefs(refs, false);
    const deleted = await this.#queue.changeRefs(action, refs);
    for (const { id, ref } of listed) this.#model.deletedDead(id, deleted.includes(ref));
    return deleted;
  }

  async runNow(id: string): ReturnType<Full["runNow"]> {
    const now = this.#base.now();
    const state = await this.#queue.runNow(id);
    this.#model.ranNow(id, state, now);
    return state;
  }

  readonly signal: Full["signal"] = (...signal) => this.#queue.signal(...signal);
  readonly peek: Full["peek"] = (...query) => this.#queue.peek(...query);
  readonly readRecords: Full["readRecords"] = (query) => this.#queue.readRecords(query);
  readonly writeRecords: Full["writeRecords"] = (...writes) => this.#queue.writeRecords(...writes);

  watch(onWake: () => void, onCancel: (jobId: string) => void): Promise<Watch> {
    return this.#queue.watch(onWake, () => {}, onCancel);
  }

  sizes(): ReturnType<Full["sizes"]> {
    return this.#queue.sizes();
  }

  /**
   * Holds a claim like a broker with `waits`, until there are jobs, the time is up, or the caller ends the
   * wait.
   */
  async #somethingThere({ leaseId, waitMs, signal }: ClaimRequest): Promise<void> {
    const end = this.#base.now() + waitMs;
    const waits = () =>
      !this.#model.claimable(this.#base.now()) && this.#base.now() < end && signal?.aborted !== true;
    // A copy of a known claim returns at once.
    while (waits() && !this.#model.leases.has(leaseId)) {
      await new Promise<void>((resolve) => {
        // Any of these events ends the pause, and calling it twice has no effect. It waits for a turn, so
        // that requests run one after the other.
        const cancel = this.#model.onceChanged(() => this.#base.setTimer(0, resolve));
        const now = this.#base.now();
        const nextMs = Math.max(1, Math.min(end, this.#model.nextClaimableAt(now)) - now);
        this.#base.setTimer(nextMs, resolve);
        signal?.addEventListener("abort", () => this.#base.setTimer(0, resolve));
        this.#base.setTimer(nextMs, cancel);
      });
    }
  }
}
