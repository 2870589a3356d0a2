import { closedError } from "../../kit/checked_queue.ts";
import { BrokerError } from "../../kit/core.ts";
import { REMEMBER_LEASE_MS, Remembered } from "../../kit/remembered.ts";
import { prepareSchema } from "../tables/schema.ts";
import { keepSpare, prepareStatements, type Statements } from "../tables/statements.ts";
import type { Forwarding, SqlDriver, SqlSource, SqlTrouble } from "./driver.ts";
import { brokerError } from "./errors.ts";
import type { Pauses } from "./event_loop_pauses.ts";
import type { FileSupport } from "./file_support.ts";
import type { TransactionQueue } from "./transactions.ts";

interface Opened {
  readonly driver: SqlDriver;
  readonly sql: Statements;
  /** Absent if there can be no other connection. */
  readonly transactions: TransactionQueue | undefined;
}

/**
 * A connection to a database, shared by all queues. Each verb is one transaction, and each error a
 * `BrokerError`.
 */
export class SqliteConnection {
  /**
   * Claims that returned nothing, by queue and lease id. Copies of a claim arrive on the same connection, so
   * these need not be stored, and the claims of an idle worker write nothing.
   */
  readonly spentClaims = new Remembered<true>(REMEMBER_LEASE_MS);
  /** The queues whose last verdicts or claim found no room. A full database cannot store that. */
  readonly fullQueues = new Set<string>();
  readonly forwarding: Forwarding;
  /** Undefined in a queue's Durable Object. */
  readonly files: FileSupport | undefined;
  readonly pauses: Pauses | undefined;
  readonly #source: SqlSource;
  #opened: Opened | undefined;
  #opening: Promise<void> | undefined;
  readonly #closing = new AbortController();

  constructor(source: SqlSource, files?: FileSupport) {
    this.files = files;
    this.pauses = files?.pauses();
    this.#source = source;
    this.forwarding = source;
  }

  get isClosed(): boolean {
    return this.#closing.signal.aborted;
  }

  /**
   * Opens the database and creates its tables. Concurrent callers share one attempt. After a failure it can
   * be called again.
   */
  open(): Promise<void> {
    if (this.#opened !== undefined && !this.isClosed) return Promise.resolve();
    this.#opening ??= this.#open().finally(() => {
      this.#opening = undefined;
    });
    return this.#opening;
  }

  async #open(): Promise<void> {
    this.#refuseClosed("open");
    let driver: SqlDriver | undefined;
    try {
      driver = await this.#source.open(this.#closing.signal);
      this.#opened = await this.#prepare(driver);
      this.#refuseClosed("open");
    } catch (error) {
      this.#opened = undefined;
      driver?.close();
      this.#refuseClosed("open");
      throw brokerError("open", this.#source, error, this.files?.explain);
    }
  }

  async #prepare(driver: SqlDriver): Promise<Opened> {
    const { busyTimeoutMs } = driver;
    const transactions =
      busyTimeoutMs === undefined
        ? undefined
        : this.files?.transactions({
            busyTimeoutMs,
            isBusy: (error) => this.isBusy(error),
            signal: this.#closing.signal,
          });
    const sql = await onceFreeIn(transactions, () => {
      prepareSchema(driver);
      return prepareStatements(driver);
    });
    return { driver, sql, transactions };
  }

  /**
   * Runs `fn` as the write transaction of a verb. Waits if another process is writing. With `addsJobs` it
   * leaves room on the disk to run the jobs that are there.
   */
  async write<T>(verb: string, fn: (sql: Statements) => T, addsJobs: boolean): Promise<T> {
    const transactions = this.#opened?.transactions;
    const transact = () => this.#run(verb, (opened) => this.#transact(opened, fn, addsJobs));
    return transactions === undefined ? transact() : transactions.run(transact);
  }

  /**
   * Runs a transaction, and once more if the disk was full. Enqueues keep some spare pages in the database.
   * Everything else may use them, so that jobs can still be claimed and settled.
   */
  #transact<T>({ driver, sql }: Opened, fn: (sql: Statements) => T, addsJobs: boolean): T {
    const transact = (isAgain: boolean) =>
      driver.transaction(() => {
        if (addsJobs) keepSpare(sql);
        if (!addsJobs && isAgain) sql.dropSpare.run();
        return fn(sql);
      }, addsJobs);
    try {
      return transact(false);
    } catch (error) {
      if (this.#source.trouble(error) !== "full") throw error;
      driver.makeRoom?.(addsJobs);
      return transact(true);
    }
  }

  /**
   * Runs `fn`, whose statements only read. They all see the same state of the database. Fails if the database
   * is busy.
   */
  read<T>(verb: string, fn: (sql: Statements) => T): T {
    return this.#run(verb, ({ driver, sql }) =>
      driver.snapshot === undefined ? fn(sql) : driver.snapshot(() => fn(sql)),
    );
  }

  /** Runs a statement that is too rare to prepare for every connection. Call it within `write`. */
  exec(statement: string): void {
    this.#opened?.driver.prepare(statement).run();
  }

  /** Returns undefined if the database is no file. */
  sqliteVersion(): string | undefined {
    return this.#opened?.driver.sqliteVersion?.();
  }

  /** Returns a number that changes when another connection commits, or undefined if there can be none. */
  otherCommits(): number | undefined {
    return this.#run("watch", ({ driver }) => driver.otherCommits?.());
  }

  /** See {@linkcode SqlDriver.onOtherCommit}. Returns undefined if the caller has to poll. */
  onOtherCommit(listener: () => void): (() => void) | undefined {
    return this.#opened?.driver.onOtherCommit?.(listener);
  }

  /** Resolves when the transaction that waits for another connection has ended. Undefined if none waits. */
  get waiting(): Promise<void> | undefined {
    return this.#opened?.transactions?.waiting;
  }

  /** Runs something that only reads. Such statements hardly ever wait, except after a crash. */
  reading<T>(fn: () => T): Promise<T> {
    return onceFreeIn(this.#opened?.transactions, fn);
  }

  /** True if an error means that another connection is writing. */
  isBusy(error: unknown): boolean {
    return this.#troubleOf(error) === "busy";
  }

  lacksRoomFor(queue: string): boolean {
    return this.fullQueues.has(queue) || this.#opened?.driver.lacksRoom?.() === true;
  }

  /** True if an error means that the disk or the database is full. */
  isFull(error: unknown): boolean {
    return this.#troubleOf(error) === "full";
  }

  /** True if an error may mean the same. A full disk can also show as a failed write. */
  mayBeFull(error: unknown): boolean {
    return this.isFull(error) || this.#troubleOf(error) === "io";
  }

  /** See {@linkcode SqlDriver.maxJobBytes}. Known once the database is open. */
  get maxJobBytes(): number | undefined {
    return this.#opened?.driver.maxJobBytes;
  }

  /** The largest text or blob in bytes. Known once the database is open. */
  get maxValueBytes(): number {
    return this.#opened?.driver.maxValueBytes ?? Infinity;
  }

  close(): void {
    this.#closing.abort();
    this.#drop();
  }

  #drop(): void {
    const opened = this.#opened;
    this.#opened = undefined;
    opened?.driver.close();
  }

  #run<T>(verb: string, fn: (opened: Opened) => T): T {
    const opened = this.#opened;
    if (opened === undefined) throw closedError("sqlite", verb);
    try {
      opened.driver.check?.();
      return fn(opened);
    } catch (error) {
      throw brokerError(verb, this.#source, error, this.files?.explain);
    }
  }

  #troubleOf(error: unknown): SqlTrouble {
    return this.#source.trouble(error instanceof BrokerError ? error.cause : error);
  }

  #refuseClosed(verb: string): void {
    if (this.isClosed) throw closedError("sqlite", verb);
  }
}

/** Runs `act`, and again while the database is busy. Without `transactions` it is never busy. */
function onceFreeIn<T>(transactions: TransactionQueue | undefined, act: () => T): Promise<T> {
  return transactions?.onceFree(act) ?? new Promise((resolve) => resolve(act()));
}
