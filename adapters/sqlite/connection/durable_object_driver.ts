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

/** The state that all drivers of one storage share. */
interface Shared {
  readonly buffer: Buffered;
  /** The drivers that listen for the transactions of the others. */
  readonly listeners: Map<SqlDriver, () => void>;
  /** The number of transactions. */
  commits: number;
}

const sharedByStorage = new WeakMap<ObjectStorage, Shared>();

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
  readonly #shared: Shared;

  constructor(storage: ObjectStorage) {
    this.#storage = storage;
    this.#shared = sharedOf(storage);
    this.replacements = this.#shared.buffer.replacements;
    this.using = this.#shared.buffer.using;
    this.prepare = this.using(JOBS | LEASES | SEEN | QUEUES | RECOUNTS);
  }

  /** Bypasses the buffer, so it is only for changes of the schema. */
  exec(sql: string): void {
    this.#storage.sql.exec(sql).toArray();
  }

  transaction<T>(fn: () => T): T {
    const result = this.#shared.buffer.transaction(fn);
    this.#shared.commits += 1;
    for (const [driver, listener] of this.#shared.listeners) {
      // Not at once, because this may be a part of the caller's transaction, which can still roll back.
      if (driver !== this) queueMicrotask(listener);
    }
    return result;
  }

  /** Lets the statements share one read of the buffer. */
  snapshot<T>(fn: () => T): T {
    return this.#shared.buffer.transaction(fn);
  }

  onOtherCommit(listener: () => void): () => void {
    const { listeners } = this.#shared;
    listeners.set(this, listener);
    return () => listeners.delete(this);
  }

  otherCommits(): number {
    return this.#shared.commits;
  }

  close(): void {}
}

function sharedOf(storage: ObjectStorage): Shared {
  const shared = sharedByStorage.get(storage) ?? {
    buffer: withBuffer({
      // The storage caches prepared statements by their text.
      prepare: (text) => statementOf((...params) => storage.sql.exec(text, ...params).toArray()),
      transaction: (fn) => storage.transactionSync(fn),
    }),
    listeners: new Map(),
    commits: 0,
  };
  sharedByStorage.set(storage, shared);
  return shared;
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
