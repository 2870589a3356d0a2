/**
 * The interface between the adapter and a runtime's SQLite. It fits `bun:sqlite`, `node:sqlite` and a Durable
 * Object's `ctx.storage.sql`: every call is synchronous, and parameters are positional. Files, journals and
 * `BEGIN` are left to the drivers.
 *
 * @module
 */

import type { FollowUp } from "../../../src/broker.ts";
import type { GroupMessage } from "../../kit/groups.ts";
import type { SentMessage } from "../../kit/messages.ts";

/** A value that can be bound to a parameter. */
export type SqlValue = string | number | null | Uint8Array;

/** A row by column name. Integers are numbers, and blobs are a `Uint8Array` or an `ArrayBuffer`. */
export type SqlRow = Readonly<Record<string, unknown>>;

export interface SqlStatement {
  /** Runs the statement. */
  run(...params: SqlValue[]): void;
  /** Returns the first row. Like `all`, it also runs statements that write and have a `RETURNING`. */
  get(...params: SqlValue[]): SqlRow | undefined;
  all(...params: SqlValue[]): readonly SqlRow[];
}

/**
 * The kinds of errors that the adapter distinguishes:
 * - `busy`: another process is writing.
 * - `full`: the disk is full.
 * - `io`: reading or writing failed.
 * - `cantopen`: the database, or a file that SQLite keeps next to it, cannot be opened or created.
 * - `readonly`, `corrupt`, `notadb`: the file cannot be used.
 * - `other`: any other error.
 */
export type SqlTrouble = "busy" | "full" | "io" | "cantopen" | "readonly" | "corrupt" | "notadb" | "other";

/** A database that can be opened. Creating this object does no I/O. */
export interface SqlSource {
  /** The database's name in messages, such as its file. */
  readonly where: string;
  /** The broker's name in errors. Default `"sqlite"`. */
  readonly broker?: string;
  /**
   * Takes a follow-up from the queue `source` to another one, in the transaction of its ack. Absent if all
   * queues are in this database.
   */
  readonly forward?: (source: string, followUp: FollowUp, now: number) => void;
  /** The same for a message to a group of another queue. */
  readonly forwardToGroup?: (source: string, message: GroupMessage, now: number) => void;
  /** The same for a message to a job of another queue. */
  readonly forwardToJob?: (source: string, message: SentMessage, now: number) => void;
  /** Reports the change of a job to watches outside of this process. Never throws. */
  readonly reportChange?: (queue: string, id: string) => void;
  /**
   * Passes a text to those watches, and returns false if there are none. Absent if some readers could not
   * hear it, as with a file. Queues have no `publish` then.
   */
  readonly publish?: (queue: string, id: string, text: string) => boolean;
  /**
   * Opens a connection. If another one is writing, waits for up to `busyTimeoutMs` or until the signal,
   * without blocking the process. Rejects with an error that `trouble` recognises, a {@linkcode SqlRefusal}
   * or a {@linkcode SqlUnavailable}.
   */
  open(signal?: AbortSignal): Promise<SqlDriver>;
  /** Returns the kind of an error of this runtime's SQLite. */
  trouble(error: unknown): SqlTrouble;
}

/** An open connection to a database. */
export interface SqlDriver {
  /** The largest text or blob, in bytes. */
  readonly maxValueBytes: number;
  /** See `BrokerLimits.maxJobBytes`. It leaves room in the row for the job's error and numbers. */
  readonly maxJobBytes?: number;
  /** Runs one or more statements without parameters or results. */
  exec(sql: string): void;
  prepare(sql: string): SqlStatement;
  /** Replaces statements of the adapter by name. Only for Eddy's own drivers: the names may change. */
  readonly replacements?: Readonly<Record<string, SqlStatement>>;
  /**
   * Runs `fn` as one write transaction, and rolls back if it throws. With `addsJobs` it reports a full disk
   * earlier, so that there is room left to run the jobs that are there.
   */
  transaction<T>(fn: () => T, addsJobs?: boolean): T;
  /**
   * Runs `fn`, which only reads. What other connections write meanwhile is not visible to it, and they need
   * not wait. Absent if there can be no other connection.
   */
  snapshot?<T>(fn: () => T): T;
  /**
   * How long a verb may wait while another connection is writing, in milliseconds. Absent if there can be
   * none. Statements themselves never wait.
   */
  readonly busyTimeoutMs?: number;
  /** Called when the disk was full, before the transaction is tried again. */
  makeRoom?(addsJobs: boolean): void;
  /** @internal Returns the version of the SQLite that writes the file. */
  sqliteVersion?(): string;
  /** @internal True if the disk or the database is full. */
  lacksRoom?(): boolean;
  /**
   * Returns a number that changes whenever another connection commits. Must be cheap, because it is called
   * many times a second. Absent if there can be no other connection.
   */
  otherCommits?(): number;
  /**
   * Calls `listener` soon after each commit of another connection, so that `otherCommits` is not polled.
   * Returns a function that ends this. Absent if other processes can write to the database.
   */
  onOtherCommit?(listener: () => void): () => void;
  /**
   * Throws a {@linkcode SqlRefusal} if this is no longer the database that was opened, for example because
   * its file was removed. Must be cheap, because it is called before each verb.
   */
  check?(): void;
  /** Closes the connection. May be called twice. */
  close(): void;
}

/**
 * Thrown by a driver when the database cannot be used. The message says why and what to do. Retrying does not
 * help.
 */
export class SqlRefusal extends Error {
  override name = "SqlRefusal";
}

/** Thrown by a driver when an enqueue would use the space that is reserved for running jobs. */
export class SqlFull extends Error {
  override name = "SqlFull";
}

/** Thrown by a driver when the database is temporarily unavailable. The message says why. */
export class SqlUnavailable extends Error {
  override name = "SqlUnavailable";
}

/** The ways to queues in other databases, and to watches in other processes. */
export type Forwarding = Pick<
  SqlSource,
  "forward" | "forwardToGroup" | "forwardToJob" | "reportChange" | "publish"
>;
