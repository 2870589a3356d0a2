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
  JobState,
  KeyLimit,
  LimitedKey,
  MovedBatch,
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
import { absentError } from "../kit/checked_queue.ts";
import { ALL_STATES } from "../kit/core.ts";
import { messageForPending, shownPending } from "../kit/groups.ts";
import { isEnd } from "../kit/job_listeners.ts";
import { looseLimits } from "../kit/offers.ts";
import { cancelJob, cancelUnfinished } from "./admin/cancel.ts";
import { type FoundRow, findJob, newestJob } from "./admin/find.ts";
import { foundJobOf, overdueIn, peekJobs, sizesOf } from "./admin/inspect.ts";
import { belowLast, clearRelatives, clearSlice, drawLine, redriveSlice, runJobNow } from "./admin/manage.ts";
import { moveIn, moveOut } from "./admin/move.ts";
import { peekPage } from "./admin/pages.ts";
import { changeRefs, jobOfRef } from "./admin/refs.ts";
import { isSearch, searchJobs } from "./admin/search.ts";
import { Slices } from "./admin/slices.ts";
import type { SqliteConnection } from "./connection/connection.ts";
import { claimJobs } from "./delivery/claim.ts";
import { abandonLease, extendLease } from "./delivery/leases.ts";
import {
  type AddFollowUp,
  addsRows,
  makingRoom,
  needsRoom,
  settleAll,
  withoutKeep,
} from "./delivery/settle.ts";
import type { Watchers } from "./delivery/watcher.ts";
import { addFollowUp, countAck, enqueueJobs, queueNumber } from "./enqueue/enqueue.ts";
import { limitedKeys, limitKey } from "./limits/key_limits.ts";
import { pauseQueue, setRules } from "./limits/rules.ts";
import { deliverMessages, dropMessages } from "./messages/deliver.ts";
import { changeGroup, groupHolding, listGroups } from "./messages/groups.ts";
import { signalJob } from "./messages/signals.ts";
import { wholeMs } from "./tables/clock.ts";
import { clearDone, countDone, forgetDone, purgeDone } from "./tables/done.ts";
import { addToHistory, historyOf } from "./tables/history.ts";
import { oversizedIn, type SmallerVerdict, smallerVerdicts } from "./tables/oversized.ts";
import { readRecords, recordSummary, writeRecords } from "./tables/records.ts";
import { refOf } from "./tables/rows.ts";
import { type Statements, Tables } from "./tables/statements.ts";

/** The largest body, if the driver allows it. */
export const MAX_BODY_BYTES = 16 * 1024 * 1024;

const NO_ROOM =
  "The job is done, but neither it nor its result was kept: the database has no room. Free some space";

type Warnings = NonNullable<ExchangeReply["warnings"]>;

const NO_JOBS: QueueSizes = Object.freeze({ ready: 0, delayed: 0, held: 0, dead: 0, paused: false });
const FULL: QueueOverview["full"] = {
  message: "The disk is full, or the database has reached its size limit",
  fix: "Free some space, or delete dead letters and finished jobs",
};

/** A queue in a database. Each verb is one transaction, also an exchange. */
export class SqliteQueue implements BrokerQueue {
  readonly name: string;
  readonly peeksSignals = true;
  readonly publish?: NonNullable<BrokerQueue["publish"]>;
  #limits: BrokerLimits;
  readonly #connection: SqliteConnection;
  readonly #watchers: Watchers;
  readonly #wallNow: () => number;
  readonly #windowMs: number;
  /** False if a missing queue is an error. */
  readonly #isCreated: boolean;
  /** The queue's number in the database. Known once it is open. */
  #number = 0;
  #memo: string | undefined;
  readonly #rules: QueueRules | undefined;
  /** True if the queue's rules limit how many jobs run, so each verdict may make room for others. */
  #isLimited = false;

  constructor(
    name: string,
    settings: QueueSettings,
    connection: SqliteConnection,
    watchers: Watchers,
    wallNow: () => number,
  ) {
    this.name = name;
    this.#limits = looseLimits(settings.leaseMs, MAX_BODY_BYTES);
    this.#connection = connection;
    this.#watchers = watchers;
    this.#wallNow = wallNow;
    this.#windowMs = settings.dedupeWindowMs;
    this.#isCreated = settings.create !== false;
    this.#rules = settings.rules;
    const { publish } = connection.forwarding;
    if (publish === undefined) return;
    this.publish = async (id, text) => {
      const isHeardHere = watchers.jobs.publish(this.#number, id, text);
      return publish(name, id, text) || isHeardHere;
    };
  }

  get memo(): string | undefined {
    return this.#memo;
  }

  get limits(): BrokerLimits {
    return this.#limits;
  }

  async open(): Promise<void> {
    await this.#connection.open();
    const prepare = (sql: Statements) => {
      if (!this.#isCreated && sql.queueNumber.get(this.name) === undefined)
        throw absentError("sqlite", this.name);
      const tables = new Tables(sql, queueNumber(sql, this.name));
      this.#memo = tables.state.memo;
      if (this.#rules !== undefined) setRules(tables, this.#rules, this.#now());
      return tables;
    };
    const { queue, hasNews } = await this.#connection.write("open", prepare, false);
    this.#number = queue;
    if (hasNews) this.#announce();
    const maxBodyBytes = Math.min(MAX_BODY_BYTES, this.#connection.maxValueBytes);
    const { maxJobBytes } = this.#connection;
    this.#limits = Object.freeze({ ...this.#limits, maxBodyBytes, ...(maxJobBytes && { maxJobBytes }) });
  }

  async enqueue(requestId: string, jobs: readonly NewJob[]): Promise<readonly Enqueued[]> {
    const add = (tables: Tables, now: number) => enqueueJobs(tables, requestId, jobs, now, this.#windowMs);
    const { answers, isNews } = await this.#write("enqueue", add, true);
    if (isNews) this.#announce();
    // Another process may end the job before the next comparison, which would then see no change.
    for (const { id } of jobs) this.#notify(id, true);
    return answers;
  }

  async claim(request: ClaimRequest): Promise<ClaimReply> {
    try {
      return await this.#write("claim", (tables, now) => this.#claim(tables, request, now));
    } catch (error) {
      await this.#endOversized("claim", error);
      return this.claim(request);
    }
  }

  async settle(settlements: readonly Settlement[]): Promise<readonly SettleResult[]> {
    return (await this.#exchange("settle", { settle: settlements, renew: [] })).settled;
  }

  async renew(leaseIds: readonly string[]): Promise<readonly RenewResult[]> {
    return this.#write("renew", (tables, now) => this.#renew(tables, leaseIds, now));
  }

  async exchange(request: ExchangeRequest): Promise<ExchangeReply> {
    return this.#exchange("exchange", request);
  }

  async abandon(leaseIds: readonly string[]): Promise<void> {
    try {
      await this.#write("abandon", (tables, now) => {
        for (const leaseId of leaseIds) abandonLease(tables, leaseId, now);
      });
    } catch (error) {
      await this.#endOversized("abandon", error);
      return this.abandon(leaseIds);
    }
    this.#announce();
  }

  async watch(
    onWake: () => void,
    onEnd: (error: Error) => void,
    onCancel: (jobId: string) => void = () => {},
  ): Promise<Watch> {
    return this.#watchers.add({ queue: this.#number, onWake, onEnd, onCancel });
  }

  async watchJob(id: string, listener: JobListener): Promise<Watch> {
    return this.#watchers.addForJob(this.#number, id, listener);
  }

  async sizes(): Promise<QueueSizes> {
    return this.#read("sizes", (tables, now) => sizesOf(tables, now));
  }

  async overview(): Promise<QueueOverview> {
    await this.#connection.open();
    return this.#read("overview", ({ sql }, now) => {
      const n = sql.queueNumber.get(this.name)?.n;
      if (typeof n !== "number") return { sizes: NO_JOBS, history: [] };
      const tables = new Tables(sql, n);
      const sizes = sizesOf(tables, now);
      const full = sizes.ready + sizes.held > 0 && this.#connection.lacksRoomFor(this.name) && { full: FULL };
      return { sizes, history: historyOf(tables), ...overdueIn(tables, sizes, now), ...full };
    });
  }

  async peek(state: JobState, limit: number, options: PeekOptions = {}): Promise<readonly PeekedJob[]> {
    if (isSearch(state, options)) {
      return searchJobs((fn) => this.#read("peek", fn), state, limit, options);
    }
    const list = options.after === undefined || options.search ? peekJobs : peekPage;
    return this.#read("peek", (tables, now) => list(tables, state, limit, options, now));
  }

  async clear(states: readonly ClearedState[]): Promise<number> {
    const chosen = new Set(states);
    const slices = this.#slices("clear");
    const done = chosen.has("done") ? await this.#clearDone(slices) : 0;
    // Clears one slice before the line is drawn.
    // Otherwise a full database may have no room for the line's row.
    const first = await slices.next(Infinity, (tables, now, rows) => {
      const cleared = clearSlice(tables, chosen, belowLast(tables), now, rows);
      const line = drawLine(tables);
      return { cleared: cleared + clearRelatives(tables, states, line, now), line, startedAt: now };
    });
    const rest = await slices.all(
      Infinity,
      (tables, _now, rows) =>
        clearSlice(tables, chosen, first.line, first.startedAt, rows) +
        clearRelatives(tables, states, first.line, first.startedAt),
    );
    return done + first.cleared + rest;
  }

  async #clearDone(slices: Slices): Promise<number> {
    const { count, last } = await slices.next(Infinity, countDone);
    await slices.all(Infinity, (tables, now, rows) => clearDone(tables, last, now, rows));
    return count;
  }

  async redrive(options: { readonly ids?: readonly string[]; readonly limit: number }): Promise<number> {
    const slices = this.#slices("redrive");
    const line = await slices.next(Infinity, drawLine);
    return slices.all(options.limit, (tables, now, rows) => {
      const redriven = redriveSlice(tables, options.ids, line, now, rows);
      if (redriven > 0) this.#announce();
      return redriven;
    });
  }

  async find(
    id: string,
    states: readonly JobState[] = ALL_STATES,
    { newestFirst }: FindOptions = {},
  ): Promise<PeekedJob | undefined> {
    return this.#read("find", (tables, now) => {
      const group = states.includes("delayed") && groupHolding(tables, this.name, id, now);
      if (group) return shownPending(group);
      const found = (newestFirst ? newestJob : findJob)(tables, id, states, now);
      return found && foundJobOf(tables, found, true);
    });
  }

  async cancel(id: string): Promise<JobState | undefined> {
    const state = (await this.#changePending("cancel", id)) ? "delayed" : await this.#cancelStored(id);
    while (await this.#changePending("cancel", id));
    if (state !== undefined) this.#notify(id, true);
    return state;
  }

  async #cancelStored(id: string): Promise<JobState | undefined> {
    const found = await this.#withJob("cancel", id, ALL_STATES, (tables, found, now) => {
      cancelJob(tables, found, now);
      cancelUnfinished(tables, id, now);
      return found;
    });
    if (found?.state === "held") this.#watchers.checkHeld(this.#number);
    return found?.state;
  }

  async findRefs(refs: readonly string[], withBodies: boolean): Promise<readonly PeekedJob[]> {
    return this.#read("find", (tables, now) =>
      refs
        .flatMap((ref) => jobOfRef(tables, ref, now) ?? [])
        .map((job) => foundJobOf(tables, job, withBodies)),
    );
  }

  async changeRefs(action: RefAction, refs: readonly string[]): Promise<readonly string[]> {
    const slices = this.#slices(action);
    const changed: string[] = [];
    for (let from = 0; from < refs.length;) {
      const { read, jobs } = await slices.next(refs.length - from, (tables, now, rows) =>
        changeRefs(tables, action, refs.slice(from, from + rows), now),
      );
      from += read;
      changed.push(...jobs.map(({ row, state }) => refOf(row, state)));
      if (action === "run" && jobs.length > 0) this.#announce();
      if (action === "delete") for (const { row } of jobs) this.#notify(String(row.id), true);
      if (jobs.some(({ state }) => state === "held")) this.#watchers.checkHeld(this.#number);
    }
    return changed;
  }

  async forget(id: string, doneAt: number = Infinity): Promise<boolean> {
    return this.#write("forget", (tables, now) => {
      const found = findJob(tables, id, ["done"], now);
      if (found === undefined || Number(found.row.done_at) > doneAt) return false;
      forgetDone(tables, id);
      tables.sql.forgetSeen.run(tables.queue, "job", id);
      return true;
    });
  }

  async purge(): Promise<void> {
    await this.#slices("purge").all(Infinity, purgeDone);
  }

  async runNow(id: string): Promise<JobState | undefined> {
    if (await this.#changePending("runNow", id)) return "delayed";
    const run = (states: readonly JobState[]) =>
      this.#withJob("runNow", id, states, (tables, job, now) => ({
        state: job.state,
        isNews: runJobNow(tables, job, now),
      }));
    let found = await run(ALL_STATES);
    // Another job with this id may be delayed. See `NewJob.unique`.
    if (found?.state === "held" || found?.state === "ready") found = (await run(["delayed"])) ?? found;
    if (found?.isNews) this.#announce();
    return found?.state;
  }

  async signal(
    id: string,
    name: string,
    value: string,
    reserve?: number,
    unlessDead?: boolean,
  ): Promise<SignalResult> {
    const add = (tables: Tables, now: number): SignalResult =>
      groupHolding(tables, this.name, id, now)
        ? "unknown"
        : signalJob(tables, id, [name, value], now, reserve, unlessDead);
    return this.#write("signal", add, true);
  }

  async groups(query: GroupQuery): Promise<readonly StoredGroup[]> {
    return this.#read("groups", ({ sql }) => listGroups(sql, this.name, query));
  }

  async changeGroup(change: GroupChange): Promise<boolean> {
    return this.#write("changeGroup", ({ sql }) => changeGroup(sql, this.name, change));
  }

  /** Cancels a group's pending job or runs it now. Returns false if there is none. */
  #changePending(verb: "cancel" | "runNow", jobId: string): Promise<boolean> {
    return this.#write(verb, (tables, now) => {
      const group = groupHolding(tables, this.name, jobId, now);
      if (group !== undefined) tables.sql.groups.messages.push(messageForPending(group, verb));
      return group !== undefined;
    });
  }

  #deliverMessages(tables: Tables, now: number): void {
    deliverMessages(tables.sql, this.name, this.#connection.forwarding, now, tables.messageNews);
  }

  async readRecords(query: RecordQuery): Promise<RecordPage> {
    return this.#read("readRecords", (tables, now) => readRecords(tables, query, now));
  }

  async writeRecords(writes: readonly RecordWrite[], jobs: readonly NewJob[]): Promise<boolean> {
    const write = (tables: Tables, now: number): boolean => {
      if (!writeRecords(tables, writes, now)) return false;
      for (const job of jobs)
        addFollowUp(tables.sql, { queue: this.name, job, dedupeWindowMs: this.#windowMs }, now);
      return true;
    };
    return this.#write("writeRecords", write, jobs.length > 0);
  }

  async pause(forMs?: number): Promise<void> {
    await this.#write("pause", (tables, now) => pauseQueue(tables, forMs, now));
  }

  async resume(): Promise<void> {
    await this.#write("resume", ({ sql, queue }) => sql.setPaused.run(0, queue));
    this.#announce();
  }

  async limitKey(key: string, limit?: KeyLimit): Promise<boolean> {
    return this.#write("limitKey", (tables, now) => limitKey(tables, key, limit, now));
  }

  async limitedKeys(): Promise<readonly LimitedKey[]> {
    return this.#read("limitedKeys", limitedKeys);
  }

  async moveOut(limit: number, arrivedId?: string): Promise<MovedBatch | undefined> {
    return this.#write("moveOut", (tables, now) => moveOut(tables, limit, arrivedId, now));
  }

  async moveIn(batch: MovedBatch): Promise<number> {
    return this.#write("moveIn", (tables, now) => moveIn(tables, batch, now, this.#windowMs), true);
  }

  async #exchange(verb: string, request: ExchangeRequest): Promise<ExchangeReply> {
    try {
      return await this.#exchangeOnce(verb, request, request.settle.some(addsRows));
    } catch (error) {
      if (request.history !== undefined && this.#connection.isFull(error)) {
        return this.#exchange(verb, { ...request, history: undefined });
      }
      if (!this.#connection.mayBeFull(error) || !request.settle.some(needsRoom)) {
        const warnings = await this.#endOversized(verb, error);
        const reply = await this.#exchange(verb, request);
        return { ...reply, warnings: [...warnings, ...(reply.warnings ?? [])] };
      }
      // No finished jobs are kept, and the verdicts that make room come first.
      const settle = request.settle.map(withoutKeep);
      await this.#exchangeOnce(verb, { settle: makingRoom(settle), renew: request.renew }, false);
      const reply = await this.#exchangeOnce(verb, { ...request, settle }, false);
      const unkept = request.settle.filter(({ verdict }) => verdict.kind === "ack" && verdict.keep);
      return { ...reply, warnings: unkept.map(({ delivery }) => ({ jobId: delivery.id, message: NO_ROOM })) };
    }
  }

  /** Ends the job that made a verb fail by outgrowing its row. Throws the error if it has another cause. */
  async #endOversized(verb: string, error: unknown): Promise<Warnings> {
    const settlement = oversizedIn(error);
    if (settlement === undefined) throw error;
    const { delivery } = settlement;
    const { maxJobBytes = this.#connection.maxValueBytes } = this.#limits;
    const [most, least] = await this.#read(verb, (tables, now) =>
      smallerVerdicts(tables, settlement, maxJobBytes, now),
    );
    const settle = async ({ verdict, message }: SmallerVerdict): Promise<Warnings> => {
      await this.#exchangeOnce(verb, { settle: [{ delivery, verdict }], renew: [] }, false);
      return [{ jobId: delivery.id, message }];
    };
    return settle(most).catch((again) => (oversizedIn(again) ? settle(least) : Promise.reject(again)));
  }

  async #exchangeOnce(verb: string, request: ExchangeRequest, addsJobs: boolean): Promise<ExchangeReply> {
    const run = (tables: Tables, now: number) => {
      const settled = settleAll(tables, request.settle, now, this.#addFollowUp);
      this.#deliverMessages(tables, now);
      const renewed = this.#renew(tables, request.renew, now);
      if (request.remember !== undefined) tables.sql.setMemo.run(request.remember, tables.queue);
      const history = request.history && addToHistory(tables, request.history);
      return { settled, renewed, history, claimed: request.claim && this.#claim(tables, request.claim, now) };
    };
    const { fullQueues } = this.#connection;
    const { settled, renewed, history, claimed } = await this.#write(verb, run, addsJobs).catch((error) => {
      if (this.#connection.isFull(error)) fullQueues.add(this.name);
      throw error;
    });
    if (request.claim || request.settle.length > 0) fullQueues.delete(this.name);
    for (const queue of settled.news) this.#watchers.announce(queue);
    for (const { delivery, verdict } of request.settle) this.#notify(delivery.id, isEnd(verdict));
    if (this.#isLimited && request.settle.length > 0) this.#announce();
    const { results, duplicates } = settled;
    const reported = { ...(history && { history }), ...(duplicates.length > 0 && { duplicates }) };
    return { settled: results, renewed, claimed, ...reported };
  }

  readonly #addFollowUp: AddFollowUp = (tables, followUp, now) => {
    const { forward } = this.#connection.forwarding;
    if (forward === undefined || followUp.queue === this.name) return addFollowUp(tables.sql, followUp, now);
    // All jobs of a group are in this queue. So it counts their acks, and only the last one sends something.
    const { group } = followUp;
    if (group === undefined || countAck(tables.sql, tables.queue, group, now))
      forward(this.name, followUp, now);
    return undefined;
  };

  #withJob<T extends object>(
    verb: string,
    id: string,
    states: readonly JobState[],
    use: (tables: Tables, found: FoundRow, now: number) => T,
  ): Promise<T | undefined> {
    return this.#write(verb, (tables, now) => {
      const found = findJob(tables, id, states, now);
      return found && use(tables, found, now);
    });
  }

  #claim(tables: Tables, request: ClaimRequest, now: number): ClaimReply {
    const key = `${this.name} ${request.leaseId}`;
    const isSpent = this.#connection.spentClaims.get(key, now) === true;
    const reply = claimJobs(tables, request, now, this.#limits.leaseMs, isSpent);
    if (reply.deliveries.length === 0) this.#connection.spentClaims.set(key, true, now);
    this.#isLimited = tables.state.rules.running !== undefined;
    const records = recordSummary(tables, now);
    return records === undefined ? reply : { ...reply, records };
  }

  #renew(tables: Tables, leaseIds: readonly string[], now: number): RenewResult[] {
    return leaseIds.map((leaseId) => extendLease(tables, leaseId, now + this.#limits.leaseMs));
  }

  #slices(verb: string): Slices {
    return new Slices(
      (fn) => this.#write(verb, fn),
      (error) => this.#connection.isFull(error),
    );
  }

  async #write<T>(verb: string, fn: (tables: Tables, now: number) => T, addsJobs = false): Promise<T> {
    const run = (sql: Statements) => {
      const tables = new Tables(sql, this.#number);
      const now = this.#now();
      dropMessages(sql);
      const result = fn(tables, now);
      this.#deliverMessages(tables, now);
      return { result, tables };
    };
    const beganAt = this.#wallNow();
    const { result, tables } = await this.#connection.write(verb, run, addsJobs);
    if (tables.hasNews) this.#announce();
    const { ready, held } = tables.messageNews;
    for (const queue of ready) this.#watchers.announce(queue);
    for (const queue of held) this.#watchers.checkHeld(queue);
    return this.#afterPause(verb, beganAt, result);
  }

  async #read<T>(verb: string, fn: (tables: Tables, now: number) => T): Promise<T> {
    const queue = this.#number;
    const connection = this.#connection;
    const beganAt = this.#wallNow();
    const read = (): T => connection.read(verb, (sql) => fn(new Tables(sql, queue), this.#now()));
    return this.#afterPause(verb, beganAt, await connection.reading(read));
  }

  #afterPause<T>(verb: string, beganAt: number, result: T): T | Promise<T> {
    return this.#connection.pauses?.after(verb, this.#wallNow() - beganAt)?.then(() => result) ?? result;
  }

  #now(): number {
    return wholeMs(this.#wallNow());
  }

  #notify(id: string, hasEnded: boolean): void {
    this.#watchers.jobs.notify(this.#number, id, hasEnded);
    this.#connection.forwarding.reportChange?.(this.name, id);
  }

  #announce(): void {
    this.#watchers.announce(this.#number);
  }
}
