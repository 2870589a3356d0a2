import type {
  BrokerLimits,
  BrokerQueue,
  ClaimReply,
  ClaimRequest,
  Enqueued,
  JobState,
  MovedBatch,
  NewJob,
  PeekedJob,
  PeekOptions,
  QueueSettings,
  QueueSizes,
  RecordPage,
  RecordQuery,
  RecordWrite,
  RenewResult,
  Settlement,
  SettleResult,
} from "../../src/broker.ts";
import { Admin } from "./admin.ts";
import { Claims } from "./claims.ts";
import { enqueue } from "./enqueue.ts";
import { Moving } from "./moving.ts";
import { Provisioning } from "./provisioning.ts";
import type { QueueState } from "./queue_state.ts";
import { Records } from "./schedules/records.ts";
import { Settling } from "./settle.ts";

/** The most deliveries of one claim, and the most jobs of one enqueue. */
const MOST_AT_ONCE = 1000;

/** The parts of a queue that all its handles on a connection share. */
export class QueueParts {
  readonly queue: QueueState;
  readonly provisioning: Provisioning;
  readonly settling: Settling;
  readonly scheduleRecords: Records;
  readonly claims: Claims;
  readonly admin: Admin;

  constructor(queue: QueueState) {
    this.queue = queue;
    this.provisioning = new Provisioning(queue);
    this.scheduleRecords = new Records(queue, this.provisioning);
    this.settling = new Settling(queue, this.provisioning);
    this.claims = new Claims(queue, this.provisioning, this.settling);
    this.admin = new Admin(queue);
  }

  /** Ends all background work. */
  close(): Promise<void> {
    return this.settling.idle();
  }
}

/** One handle of a queue. */
export class NatsQueue implements BrokerQueue {
  readonly name: string;
  readonly lacksJobIndex = true;
  readonly #settings: QueueSettings;
  readonly #parts: QueueParts;
  readonly #moving: Moving;

  constructor(name: string, settings: QueueSettings, parts: QueueParts) {
    this.name = name;
    this.#settings = settings;
    this.#parts = parts;
    this.#moving = new Moving(parts.queue, this);
  }

  get limits(): BrokerLimits {
    const { queue, provisioning } = this.#parts;
    const { maxInFlight, maxBatch } = queue.limits;
    return {
      maxBatch: Math.min(MOST_AT_ONCE, maxInFlight, maxBatch),
      maxEnqueue: MOST_AT_ONCE,
      maxInFlight,
      renewable: true,
      exclusive: false,
      maxBodyBytes: queue.maxBodyBytes,
      leaseMs: provisioning.leaseMs(this.#settings),
    };
  }

  get #timeoutMs(): number {
    return this.#settings.requestTimeoutMs;
  }

  async open(): Promise<void> {
    const { rules } = this.#settings;
    const opening = this.#parts.provisioning.open(this.#settings);
    await (rules ? this.#parts.queue.throttle.setRules(rules, opening, this.#timeoutMs) : opening);
  }

  async enqueue(requestId: string, jobs: readonly NewJob[]): Promise<readonly Enqueued[]> {
    const { queue, provisioning } = this.#parts;
    return enqueue(queue, provisioning, requestId, jobs, this.#timeoutMs);
  }

  async claim(request: ClaimRequest): Promise<ClaimReply> {
    const { queue, provisioning, claims } = this.#parts;
    queue.leasesOf(provisioning.leaseMs(this.#settings));
    const reply = await claims.claim(request, this.#timeoutMs);
    const records = queue.timetable.report();
    return records === undefined ? reply : { ...reply, records };
  }

  readRecords(query: RecordQuery): Promise<RecordPage> {
    return this.#parts.scheduleRecords.read(query, this.#timeoutMs);
  }

  writeRecords(writes: readonly RecordWrite[], jobs: readonly NewJob[]): Promise<boolean> {
    return this.#parts.scheduleRecords.write(writes, jobs, this.#timeoutMs);
  }

  settle(settlements: readonly Settlement[]): Promise<readonly SettleResult[]> {
    return this.#parts.settling.settle(settlements, this.#timeoutMs);
  }

  async renew(leaseIds: readonly string[]): Promise<readonly RenewResult[]> {
    return this.#parts.claims.renew(leaseIds, this.#timeoutMs);
  }

  async abandon(leaseIds: readonly string[]): Promise<void> {
    await this.#parts.claims.abandon(leaseIds, this.#timeoutMs);
  }

  async sizes(): Promise<QueueSizes> {
    return this.#parts.queue.throttle.describe(this.#parts.admin.sizes(this.#timeoutMs), this.#timeoutMs);
  }

  async peek(state: JobState, limit: number, options: PeekOptions = {}): Promise<readonly PeekedJob[]> {
    return this.#parts.admin.peek(state, limit, options, this.#timeoutMs);
  }

  async clear(states: readonly ("ready" | "delayed" | "dead")[]): Promise<number> {
    return this.#parts.admin.clear(states, this.#timeoutMs);
  }

  async redrive(options: { readonly ids?: readonly string[]; readonly limit: number }): Promise<number> {
    return this.#parts.admin.redrive(options, this.#timeoutMs);
  }

  async pause(forMs?: number): Promise<void> {
    if (forMs !== undefined) return this.#parts.queue.throttle.pause(forMs, this.#timeoutMs);
    await this.#parts.admin.setPaused(true, this.#timeoutMs);
  }

  async resume(): Promise<void> {
    await this.#parts.admin.setPaused(false, this.#timeoutMs);
    await this.#parts.queue.throttle.resume(this.#timeoutMs);
  }

  moveOut(limit: number, arrivedId?: string): Promise<MovedBatch | undefined> {
    return this.#moving.moveOut(limit, arrivedId, this.#timeoutMs);
  }

  moveIn(batch: MovedBatch): Promise<number> {
    return this.#moving.moveIn(batch, this.#timeoutMs);
  }
}
