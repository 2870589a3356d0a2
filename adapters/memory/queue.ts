import type {
  BrokerLimits,
  BrokerQueue,
  ClaimReply,
  ClaimRequest,
  ClearedState,
  Enqueued,
  ExchangeReply,
  ExchangeRequest,
  FindOptions,
  GroupChange,
  GroupQuery,
  JobListener,
  JobRef,
  JobState,
  KeyLimit,
  LimitedKey,
  NewJob,
  PeekedJob,
  PeekOptions,
  QueueOverview,
  QueueRules,
  QueueSettings,
  QueueSizes,
  RecordPage,
  RecordQuery,
  RecordWrite,
  RefAction,
  RenewResult,
  Settlement,
  SettleResult,
  SignalResult,
  StoredGroup,
  Watch,
} from "../../src/broker.ts";
import { ALL_STATES, UNFINISHED } from "../kit/core.ts";
import { type GroupRecord, messageForPending, shownPending } from "../kit/groups.ts";
import { writeHistory } from "../kit/history.ts";
import { looseLimits } from "../kit/offers.ts";
import type { Instant, QueueStore } from "./store.ts";

/** The largest body in bytes. SQLite has the same limit. */
const MAX_BODY_BYTES = 16 * 1024 * 1024;

/** The part of a connection that its queues use. */
export interface MemoryConnection {
  at(): Instant;
  /** Ends a watch when the connection closes. Returns a function that ends it earlier. */
  keep(end: () => void): () => void;
}

/** One queue of one connection. It reads the clock, and hands over to the store. */
export class MemoryQueue implements BrokerQueue {
  readonly name: string;
  readonly limits: BrokerLimits;
  readonly peeksSignals = true;
  readonly #store: QueueStore;
  readonly #connection: MemoryConnection;
  readonly #windowMs: number;
  readonly #rules: QueueRules | undefined;
  #memo: string | undefined;

  constructor(name: string, settings: QueueSettings, store: QueueStore, connection: MemoryConnection) {
    this.name = name;
    this.limits = looseLimits(settings.leaseMs, MAX_BODY_BYTES);
    this.#windowMs = settings.dedupeWindowMs;
    this.#rules = settings.rules;
    this.#store = store;
    this.#connection = connection;
  }

  async open(): Promise<void> {
    if (this.#rules !== undefined) this.#store.setRules(this.#rules, this.#connection.at().now);
    this.#memo = this.#store.memo;
  }

  get memo(): string | undefined {
    return this.#memo;
  }

  async enqueue(requestId: string, jobs: readonly NewJob[]): Promise<readonly Enqueued[]> {
    return this.#store.enqueue(requestId, jobs, this.#connection.at(), this.#windowMs);
  }

  async claim(request: ClaimRequest): Promise<ClaimReply> {
    return this.#claim(request, this.#connection.at());
  }

  async settle(settlements: readonly Settlement[]): Promise<readonly SettleResult[]> {
    return this.#store.settle(settlements, this.#connection.at());
  }

  async renew(leaseIds: readonly string[]): Promise<readonly RenewResult[]> {
    return this.#renew(leaseIds, this.#connection.at());
  }

  async exchange(request: ExchangeRequest): Promise<ExchangeReply> {
    const at = this.#connection.at();
    const duplicates: JobRef[] = [];
    const settled = this.#store.settle(request.settle, at, duplicates);
    const renewed = this.#renew(request.renew, at);
    if (request.remember !== undefined) this.#store.remember(request.remember);
    const history = request.history && writeHistory(this.#store.history, request.history);
    const claimed = request.claim && this.#claim(request.claim, at);
    return {
      settled,
      renewed,
      claimed,
      ...(history && { history }),
      ...(duplicates.length > 0 && { duplicates }),
    };
  }

  async abandon(leaseIds: readonly string[]): Promise<void> {
    const { now } = this.#connection.at();
    for (const leaseId of leaseIds) this.#store.abandon(leaseId, now);
  }

  async watch(
    onWake: () => void,
    _onEnd: (error: Error) => void,
    onCancel: (jobId: string) => void = () => {},
  ): Promise<Watch> {
    const ends = [this.#store.listen(onWake), this.#store.listenForCancels(onCancel)];
    const end = this.#connection.keep(() => {
      for (const one of ends) one();
    });
    return {
      close: async () => {
        end();
      },
    };
  }

  async watchJob(id: string, listener: JobListener): Promise<Watch> {
    const end = this.#connection.keep(this.#store.jobListeners.add(id, listener));
    return { close: async () => end() };
  }

  async publish(id: string, text: string): Promise<boolean> {
    return this.#store.jobListeners.publish(id, text);
  }

  async sizes(): Promise<QueueSizes> {
    return this.#store.sizes(this.#connection.at().now);
  }

  async overview(): Promise<QueueOverview> {
    return {
      sizes: await this.sizes(),
      history: [...this.#store.history],
      ...this.#store.overdue(this.#connection.at().now),
    };
  }

  async peek(state: JobState, limit: number, options: PeekOptions = {}): Promise<readonly PeekedJob[]> {
    return this.#store.peek(state, limit, options, this.#connection.at());
  }

  async clear(states: readonly ClearedState[]): Promise<number> {
    return this.#store.clear(states, this.#connection.at().now);
  }

  async redrive(options: { readonly ids?: readonly string[]; readonly limit: number }): Promise<number> {
    return this.#store.redrive(options.ids, options.limit, this.#connection.at().now);
  }

  async find(
    id: string,
    states: readonly JobState[] = ALL_STATES,
    { newestFirst }: FindOptions = {},
  ): Promise<PeekedJob | undefined> {
    const group = states.includes("delayed") ? this.#groupHolding(id) : undefined;
    return group !== undefined
      ? shownPending(group)
      : this.#store.find(id, states, this.#connection.at(), newestFirst);
  }

  async cancel(id: string): Promise<JobState | undefined> {
    const at = this.#connection.at();
    const cancelNext = () => this.#changePending(id, "cancel") ?? this.#store.cancel(id, at.now);
    const was = cancelNext();
    while (this.#store.find(id, UNFINISHED, at) ?? this.#groupHolding(id)) cancelNext();
    return was;
  }

  async findRefs(refs: readonly string[]): Promise<readonly PeekedJob[]> {
    return this.#store.findRefs(refs, this.#connection.at());
  }

  async changeRefs(action: RefAction, refs: readonly string[]): Promise<readonly string[]> {
    const { now } = this.#connection.at();
    return refs.filter((ref) => this.#store.changeRef(action, ref, now));
  }

  async forget(id: string, doneAt: number = Infinity): Promise<boolean> {
    return this.#store.forget(id, doneAt, this.#connection.at().now);
  }

  async runNow(id: string): Promise<JobState | undefined> {
    return this.#changePending(id, "runNow") ?? this.#store.runNow(id, this.#connection.at().now);
  }

  async signal(
    id: string,
    name: string,
    value: string,
    reserve?: number,
    unlessDead?: boolean,
  ): Promise<SignalResult> {
    return this.#groupHolding(id)
      ? "unknown"
      : this.#store.signals.signal(id, [name, value], reserve, unlessDead);
  }

  async readRecords(query: RecordQuery): Promise<RecordPage> {
    return this.#store.records.read(query, this.#connection.at().now);
  }

  async writeRecords(writes: readonly RecordWrite[], jobs: readonly NewJob[]): Promise<boolean> {
    return this.#store.writeRecords(writes, jobs, this.#connection.at(), this.#windowMs);
  }

  async pause(forMs = Infinity): Promise<void> {
    this.#store.pause(this.#connection.at().now + forMs);
  }

  async resume(): Promise<void> {
    this.#store.resume();
  }

  async limitKey(key: string, limit?: KeyLimit): Promise<boolean> {
    return this.#store.limitKey(key, limit, this.#connection.at().now);
  }

  async limitedKeys(): Promise<readonly LimitedKey[]> {
    return this.#store.limitedKeys();
  }

  async groups(query: GroupQuery): Promise<readonly StoredGroup[]> {
    return this.#store.groups.list(query);
  }

  async changeGroup(change: GroupChange): Promise<boolean> {
    const existed = this.#store.groups.list({ id: change.id }).length > 0;
    this.#store.groups.apply([{ ...change, queue: this.name }]);
    return existed;
  }

  #groupHolding(jobId: string): GroupRecord | undefined {
    const group = this.#store.groups.holding(jobId);
    return group && !this.#store.find(jobId, UNFINISHED, this.#connection.at()) ? group : undefined;
  }

  #changePending(jobId: string, verb: "cancel" | "runNow"): JobState | undefined {
    const group = this.#groupHolding(jobId);
    if (group === undefined) return undefined;
    this.#store.groups.apply([messageForPending(group, verb)]);
    return "delayed";
  }

  #claim(request: ClaimRequest, at: Instant): ClaimReply {
    return this.#store.claim(request, at, this.limits.leaseMs);
  }

  #renew(leaseIds: readonly string[], at: Instant): RenewResult[] {
    return leaseIds.map((leaseId) => this.#store.renew(leaseId, at.now, this.limits.leaseMs));
  }
}
