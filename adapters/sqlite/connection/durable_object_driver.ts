/**
 * The driver for a Durable Object's own SQLite storage (`ctx.storage`).
 *
 * Only the object uses its database, and every call is synchronous, so verbs never overlap. The object's
 * output gate holds each response back until its data is stored.
 *
 * @module
 */

import { type Buffered, withBuffer } from "../buffer/mod.ts";
import { statementOf } from "../buffer/part.ts";
import { JOBS, LEASES, type Prepare, QUEUES, RECOUNTS, SEEN, type Using } from "../tables/uses.ts";
import type { Forwarding, SqlDriver, SqlSource, SqlTrouble, SqlValue } from "./driver.ts";

/** The part of `ctx.storage` that is used. The object's class must be listed in `new_sqlite_classes`. */
export interface ObjectStorage {
  readonly sql: {
    exec(query: string, ...bindings: SqlValue[]): { toArray(): Record<string, unknown>[] };
  };
  transactionSync<T>(fn: () => T): T;
}

/** The largest body. It leaves about half of a row to the job's saved work. */
export const MAX_VALUE_BYTES = 1_150_000;

/** Cloudflare's "2 MB" for a row are 2,200,000 bytes or more in workerd. The rest is for other columns. */
export const MAX_JOB_BYTES = 2_196_000;

/** The name of the broker in its errors. */
export const OBJECT_BROKER = "durable-object";

/** The number of transactions on each storage, over all drivers. */
const commits = new WeakMap<ObjectStorage, number>();

/** The drivers of each storage that listen for the transactions of the others. */
const listeners = new WeakMap<ObjectStorage, Map<SqlDriver, () => void>>();

const buffers = new WeakMap<ObjectStorage, Buffered>();

/** The storages that a broker uses. */
const used = new WeakSet<ObjectStorage>();

/**
 * The outbox and the sockets of each queue object's storage, for `enqueueSync` and for other brokers on it.
 */
export const forwardings: WeakMap<object, Forwarding> = new WeakMap();

/** True if a broker uses this storage, so its object has a queue. */
export function hasBroker(storage: ObjectStorage): boolean {
  return used.has(storage);
}

/** Returns the database of a Durable Object for a broker. Does no I/O. */
export function durableObjectSqlite(storage: ObjectStorage): SqlSource {
  used.add(storage);
  return {
    where: "the Durable Object's storage",
    open: async () => objectDriver(storage),
    trouble: troubleOf,
    reportChange: (queue, id) => forwardings.get(storage)?.reportChange?.(queue, id),
  };
}

/** Returns the driver itself, to run other statements next to a broker's. */
export function objectDriver(storage: ObjectStorage): ObjectDriver {
  return new ObjectDriver(storage);
}

export class ObjectDriver implements SqlDriver {
  readonly maxValueBytes = MAX_VALUE_BYTES;
  readonly maxJobBytes = MAX_JOB_BYTES;
  readonly replacements: Buffered["replacements"];
  readonly using: Using;
  /** For rare statements without flags. They empty the whole buffer. */
  readonly prepare: Prepare;
  readonly #storage: ObjectStorage;
  readonly #buffer: Buffered;

  constructor(storage: ObjectStorage) {
    this.#storage = storage;
    this.#buffer = bufferOf(storage);
    this.replacements = this.#buffer.replacements;
    this.using = this.#buffer.using;
    this.prepare = this.using(JOBS | LEASES | SEEN | QUEUES | RECOUNTS);
  }

  /** Bypasses the buffer, so it is only for changes of the schema. */
  exec(sql: string): void {
    this.#storage.sql.exec(sql).toArray();
  }

  transaction<T>(fn: () => T): T {
    const result = this.#buffer.transaction(fn);
    commits.set(this.#storage, (commits.get(this.#storage) ?? 0) + 1);
    for (const [driver, listener] of listeners.get(this.#storage) ?? []) {
      // Not at once, because this may be a part of the caller's transaction, which can still roll back.
      if (driver !== this) queueMicrotask(listener);
    }
    return result;
  }

  /** Lets the statements share one read of the buffer. */
  snapshot<T>(fn: () => T): T {
    return this.#buffer.transaction(fn);
  }

  onOtherCommit(listener: () => void): () => void {
    const all = listeners.get(this.#storage) ?? new Map<SqlDriver, () => void>();
    listeners.set(this.#storage, all.set(this, listener));
    return () => all.delete(this);
  }

  otherCommits(): number {
    return commits.get(this.#storage) ?? 0;
  }

  close(): void {}
}

function bufferOf(storage: ObjectStorage): Buffered {
  const buffer =
    buffers.get(storage) ??
    withBuffer({
      // The storage caches prepared statements by their text.
      prepare: (text) => statementOf((...params) => storage.sql.exec(text, ...params).toArray()),
      transaction: (fn) => storage.transactionSync(fn),
    });
  buffers.set(storage, buffer);
  return buffer;
}

const TROUBLES: readonly (readonly [string, SqlTrouble])[] = [
  ["SQLITE_BUSY", "busy"],
  ["SQLITE_LOCKED", "busy"],
  ["SQLITE_FULL", "full"],
  ["SQLITE_IOERR", "io"],
  ["SQLITE_READONLY", "readonly"],
  ["SQLITE_CORRUPT", "corrupt"],
  ["SQLITE_NOTADB", "notadb"],
];

/** The storage reports SQLite's result code only in the text of its errors. */
function troubleOf(error: unknown): SqlTrouble {
  const text = error instanceof Error ? error.message : "";
  return TROUBLES.find(([code]) => text.includes(code))?.[1] ?? "other";
}
