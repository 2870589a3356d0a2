/**
 * Enqueues within the caller's own transaction. SQLite's transactions are synchronous, so `jobs.with` cannot
 * do it.
 *
 * @module
 */

import type { Enqueued } from "../../../src/broker.ts";
import {
  BrokerRefusedError,
  checkAndEncodeSync,
  type EnqueueOptions,
  IdTakenError,
  InvalidOptionError,
  type QueueRef,
  shownId,
  sizesWithin,
} from "../../kit/core.ts";
import { ALL_BUT_WAITS } from "../../kit/offers.ts";
import { CallersDriver, type OpenDatabase } from "../connection/callers_driver.ts";
import { type SqlDriver, SqlRefusal } from "../connection/driver.ts";
import {
  forwardings,
  hasBroker,
  OBJECT_BROKER,
  type ObjectStorage,
  objectDriver,
} from "../connection/durable_object_driver.ts";
import { deliverMessages, dropMessages } from "../messages/deliver.ts";
import { MAX_BODY_BYTES } from "../queue.ts";
import { ensureSchema } from "../tables/schema.ts";
import { keepSpare, prepareStatements, type Statements, Tables } from "../tables/statements.ts";
import { addOneJob, queueNumber } from "./enqueue.ts";

/** The `ctx.storage` of a Durable Object, with its alarm. */
export interface ObjectStorageWithAlarm extends ObjectStorage {
  setAlarm(scheduledTime: number): Promise<void>;
}

const TARGET = {
  broker: { name: "sqlite", capabilities: ALL_BUT_WAITS },
  platform: { randomId: () => crypto.randomUUID(), wallNow: () => Date.now() },
};

interface Prepared {
  readonly driver: SqlDriver;
  readonly sql: Statements;
}

const prepared = new WeakMap<object, Prepared>();

/**
 * Enqueues one job within your own transaction, and returns its id. The job exists if and only if the
 * transaction commits. Without a transaction it is stored at once.
 *
 * @example
 * ```ts
 * db.transaction(() => {
 *   db.run("INSERT INTO users (name) VALUES ('ada')");
 *   enqueueSync(db, welcomes, { name: "ada" });
 * })();
 * ```
 *
 * @param db a connection of `bun:sqlite`, `node:sqlite` or better-sqlite3 to the file that the worker uses.
 * In a Durable Object of `queueObject` it is `ctx.storage`.
 * @throws {IdTakenError} when a job of another key holds the id.
 * @throws {InvalidBodyError} when the body does not fit the queue's schema or codec.
 * @throws {InvalidOptionError} when an option cannot be used, or the queue's schema is asynchronous.
 * @throws {TooLargeError} when the body is larger than the broker takes.
 * @throws {BrokerRefusedError} when a newer version of Eddy created the tables. Other errors of the database
 * are thrown as they are.
 */
export function enqueueSync<Input>(
  db: OpenDatabase | ObjectStorageWithAlarm,
  queue: QueueRef<Input>,
  body: NoInfer<Input>,
  options: EnqueueOptions = {},
): Enqueued {
  const { driver, sql } = preparedFor(db);
  const job = checkAndEncodeSync(TARGET, queue, body, options);
  const name = isObjectStorage(db) ? OBJECT_BROKER : TARGET.broker.name;
  sizesWithin(Math.min(MAX_BODY_BYTES, driver.maxValueBytes), { name }, queue, [job]);
  const outcome = refusing(name, () =>
    driver.transaction(() => {
      ensureSchema(driver, sql);
      keepSpare(sql);
      dropMessages(sql);
      const now = Date.now();
      const outcome = addOneJob(
        new Tables(sql, queueNumber(sql, queue.name)),
        job,
        now,
        queue.dedupeWindowMs,
      );
      // If the job has replaced one with children, they must learn of that.
      deliverMessages(sql, queue.name, forwardings.get(db) ?? {}, now);
      return outcome;
    }),
  );
  const id = shownId(job.id);
  if (outcome === "otherKey") {
    const why = `a job of another key has the id ${JSON.stringify(id)}. Put the key into the id`;
    throw new IdTakenError(`Cannot enqueue to queue ${queue.name}: ${why}`, queue.name, [id]);
  }
  // The alarm is a part of the transaction, too.
  if (outcome === "added" && isObjectStorage(db)) void db.setAlarm(Date.now());
  return { id, duplicate: outcome === "duplicate" };
}

function preparedFor(db: OpenDatabase | ObjectStorageWithAlarm): Prepared {
  const known = prepared.get(db);
  if (known !== undefined) return known;
  const driver = driverFor(db);
  const made = { driver, sql: prepareStatements(driver) };
  prepared.set(db, made);
  return made;
}

function driverFor(db: OpenDatabase | ObjectStorageWithAlarm): SqlDriver {
  if (isObjectStorage(db)) {
    if (hasBroker(db)) return objectDriver(db);
    throw new InvalidOptionError(
      "Cannot enqueue: nothing in this Durable Object runs jobs. Let its class extend queueObject({ definition })",
    );
  }
  if (typeof (db as Partial<OpenDatabase> | undefined)?.prepare === "function") return new CallersDriver(db);
  throw new InvalidOptionError(
    "Cannot enqueue: db is not an open database. Pass your connection of bun:sqlite, node:sqlite or better-sqlite3, or the ctx.storage of a Durable Object",
  );
}

function isObjectStorage(db: OpenDatabase | ObjectStorageWithAlarm): db is ObjectStorageWithAlarm {
  return typeof (db as Partial<ObjectStorageWithAlarm> | undefined)?.transactionSync === "function";
}

function refusing<T>(broker: string, fn: () => T): T {
  try {
    return fn();
  } catch (error) {
    if (!(error instanceof SqlRefusal)) throw error;
    throw new BrokerRefusedError(broker, "enqueue", `Cannot enqueue on your database: ${error.message}`);
  }
}
