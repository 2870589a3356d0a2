/**
 * The queues inside a Durable Object: carries out calls from outside, and knows when work is due.
 *
 * @module
 */

import { bareBroker } from "../../../../adapters/sqlite/bare_broker.ts";
import type { SqlSource } from "../../../../adapters/sqlite/connection/driver.ts";
import {
  durableObjectSqlite,
  forwardings,
  OBJECT_BROKER,
  type ObjectDriver,
  objectDriver,
} from "../../../../adapters/sqlite/connection/durable_object_driver.ts";
import { brokerError } from "../../../../adapters/sqlite/connection/errors.ts";
import { FollowUpOutbox, type OutboxBatch } from "../../../../adapters/sqlite/enqueue/outbox.ts";
import { nextClaimAt } from "../../../../adapters/sqlite/limits/rules.ts";
import { recordSummary, recordsDueAt } from "../../../../adapters/sqlite/tables/records.ts";
import { prepareSchema } from "../../../../adapters/sqlite/tables/schema.ts";
import { prepareStatements, type Statements, Tables } from "../../../../adapters/sqlite/tables/statements.ts";
import type {
  Broker,
  BrokerQueue,
  QueueOverview,
  QueueSettings,
  QueueSizes,
  RecordSummary,
} from "../../../../src/broker.ts";
import { PARENT_HEADER } from "../../../../src/broker.ts";
import type { LogSink } from "../../../../src/log.ts";
import { logDropped } from "../../../../src/worker/follow_up_ids.ts";
import type { AlarmStorage } from "../../types.ts";
import { JoiningConnection } from "./joining_connection.ts";
import {
  type ForgetArguments,
  NEWER_VERBS,
  OBJECT_VERBS,
  type ObjectAnswer,
  type ObjectCall,
  type ObjectVerb,
  toObjectFailure,
} from "./protocol.ts";
import { JOB_CHANGED_MESSAGE, type ObjectSockets } from "./sockets.ts";
import { serveWatch, type WatchArguments } from "./watch.ts";

/** `dueAt` is when the first record is due, in Unix milliseconds. It is `Infinity` if none is. */
type RecordsDueMs = (queue: string, records: RecordSummary, dueAt: number) => number | undefined;

/** The most queues that are kept open. Each combination of name and settings counts. */
const MAX_HANDLES = 100;

const VERBS: ReadonlySet<string> = new Set(OBJECT_VERBS);

/** The prefix of the lease ids of the object's own drains. */
export const OWN_LEASE = "own.";

export class ObjectQueues {
  readonly broker: Broker;
  readonly connection: JoiningConnection;
  readonly outbox: FollowUpOutbox;
  /** How many messages and children were added to the outbox. Their callers wait for them to arrive. */
  awaitedEntries = 0;
  readonly #database: SqlSource;
  readonly #driver: ObjectDriver;
  #sql: Statements | undefined;
  #isNew = true;
  readonly #wallNow: () => number;
  readonly #sockets: ObjectSockets | undefined;
  readonly #handles = new Map<string, Promise<BrokerQueue>>();

  /** @param onOutgoing is called within each transaction that adds to the outbox. */
  constructor(storage: AlarmStorage, wallNow: () => number, onOutgoing: () => void, sockets?: ObjectSockets) {
    this.#sockets = sockets;
    this.#wallNow = wallNow;
    this.#driver = objectDriver(storage);
    this.outbox = new FollowUpOutbox(this.#driver);
    const send: FollowUpOutbox["addMessage"] = (source, envelope, now) => {
      this.outbox.addMessage(source, envelope, now);
      this.awaitedEntries += 1;
      onOutgoing();
    };
    this.#database = {
      ...durableObjectSqlite(storage),
      broker: OBJECT_BROKER,
      reportChange: (queue, id) => sockets?.send(queue, id, JOB_CHANGED_MESSAGE),
      publish: (queue, id, text) => sockets?.send(queue, id, text) === true,
      forwardToGroup: (source, message, now) => send(source, { message }, now),
      forwardToJob: (source, toJob, now) => send(source, { toJob }, now),
      forward: (source, followUp, now) => {
        this.outbox.add(source, followUp, now);
        if (PARENT_HEADER in followUp.job.headers) this.awaitedEntries += 1;
        onOutgoing();
      },
    };
    forwardings.set(storage, this.#database);
    this.connection = new JoiningConnection(this.#database);
    this.broker = bareBroker(this.connection, wallNow);
  }

  /** Carries out a call from a `DurableObjectBroker`. Never rejects. */
  async answer(call: ObjectCall): Promise<ObjectAnswer> {
    const named = call.verb === "forgetMany" ? "forget" : call.verb;
    const verb = (Reflect.get(NEWER_VERBS, named) ?? named) as ObjectVerb | "deleteScratch";
    try {
      if (verb === "deleteScratch" || !VERBS.has(verb))
        throw new RangeError(
          "Cannot call the queue's Durable Object: its verb is unknown; deploy the same version of Eddy everywhere",
        );
      const queue = await this.#open(call.queue, call.settings);
      if (call.verb === "forgetMany") {
        const jobs = call.args as readonly ForgetArguments[];
        return { ok: true, value: await Promise.all(jobs.map((job) => queue.forget?.(...job))) };
      }
      if (verb === "watchJob")
        return { ok: true, value: await serveWatch(queue, this.#sockets, call.args as WatchArguments) };
      const value = await (queue[verb] as (...args: unknown[]) => Promise<unknown>).apply(queue, [
        ...call.args,
      ]);
      if (verb === "overview") {
        const { sizes, ...rest } = value as QueueOverview;
        return { ok: true, value: { ...rest, sizes: this.#withOutbox(call.queue, sizes) } };
      }
      if (verb === "sizes") return { ok: true, value: this.#withOutbox(call.queue, value as QueueSizes) };
      return { ok: true, value: verb === "open" ? queue.memo : value };
    } catch (error) {
      return { ok: false, error: toObjectFailure(error, verb) };
    }
  }

  /** Counts follow-ups that have not reached their queue as held. Otherwise they could pile up unseen. */
  #withOutbox(queue: string, sizes: QueueSizes): QueueSizes {
    if (this.outbox.routes().length === 0) return sizes;
    return { ...sizes, held: sizes.held + this.outbox.count(queue) };
  }

  /** Adds the follow-ups that another object sent, and logs the duplicates. Never throws. */
  receive(batch: OutboxBatch, log?: LogSink): ObjectAnswer {
    try {
      const dropped = this.outbox.receive(this.#statements(), batch, this.#wallNow(), this.#database);
      if (dropped.length > 0) logDropped(log, { queue: batch.source, target: batch.target }, dropped);
      return { ok: true, value: undefined };
    } catch (error) {
      return { ok: false, error: toObjectFailure(brokerError("enqueue", this.#database, error), "enqueue") };
    }
  }

  /**
   * Returns in how many milliseconds a claim would return a job, for each queue of the object. Queues that
   * are paused until a resume, or have neither waiting nor held jobs, are left out.
   *
   * @param recordsDueMs Pass it if a due record counts like a job.
   */
  dueMs(now: number, recordsDueMs?: RecordsDueMs): Map<string, number> {
    const sql = this.#statements();
    return this.#driver.snapshot(() => this.#dueMs(sql, now, recordsDueMs));
  }

  #dueMs(sql: Statements, now: number, recordsDueMs?: RecordsDueMs): Map<string, number> {
    const due = new Map<string, number>();
    for (const { name, n } of sql.queueNames.all() as { name: string; n: number }[]) {
      // The last instance's drains ended with it. Otherwise their jobs would wait for their leases to expire.
      for (const { id } of this.#isNew ? sql.heldLists.all(n) : [])
        if (String(id).startsWith(OWN_LEASE)) sql.extendLease.get(now, n, String(id));
      const tables = new Tables(sql, n);
      const recordMs = recordsDueMs?.(
        name,
        recordSummary(tables, now) ?? {},
        recordsDueAt(tables) ?? Infinity,
      );
      const ms = Math.min((nextClaimAt(tables, now) ?? Infinity) - now, recordMs ?? Infinity);
      if (ms !== Infinity) due.set(name, Math.max(0, ms));
    }
    this.#isNew = false;
    return due;
  }

  /** Creates the tables first, because a new object has none. */
  #statements(): Statements {
    if (this.#sql === undefined) {
      prepareSchema(this.#driver);
      this.#sql = prepareStatements(this.#driver);
    }
    return this.#sql;
  }

  #open(name: string, settings: QueueSettings): Promise<BrokerQueue> {
    const { leaseMs, dedupeWindowMs, rules } = settings;
    const key = `${name} ${leaseMs} ${dedupeWindowMs} ${JSON.stringify(rules)}`;
    const known = this.#handles.get(key);
    if (known !== undefined) return known;
    const opening = this.#opened(name, settings);
    if (this.#handles.size >= MAX_HANDLES) this.#handles.clear();
    this.#handles.set(key, opening);
    opening.catch(() => this.#handles.delete(key));
    return opening;
  }

  async #opened(name: string, settings: QueueSettings): Promise<BrokerQueue> {
    const queue = this.broker.queue(name, settings);
    await queue.open();
    return queue;
  }
}
