/**
 * The SQLite broker, which is the default. It stores jobs in one file that several processes can share, and
 * has every capability except `waits`. The drivers for `bun:sqlite` and `node:sqlite` are modules of their
 * own.
 *
 * ```ts
 * import { SqliteBroker } from "eddy/adapters/sqlite";
 * import { bunSqlite } from "eddy/adapters/sqlite/bun";
 *
 * const broker = new SqliteBroker({ database: bunSqlite({ file: "eddy.db" }) });
 * ```
 *
 * ## Tables
 *
 * All tables begin with `eddy_`, so they can share a file with an application's own tables. `eddy_meta` has
 * the version of the tables (`schema`), and 256 KB that workers can use when the database cannot grow
 * (`spare`).
 *
 * `eddy_queues` has a row for each queue: its number `n`, its `name`, its `memo`, and how often its lower
 * levels were skipped in a row (`normal_passed`, `low_passed`). `paused` is 0, 1 until a resume, or the time
 * when the pause ends. `rules` are those of the last worker, and `recent` the deliveries that count for its
 * rate, both as JSON.
 *
 * `eddy_jobs` has a row for each job. Its `state` is `ready`, `delayed`, `held` or `dead`. A job is `held` by
 * a lease, or because others of its key come first.
 * - `seq`: the order within a state and `level` (0 high, 1 normal, 2 low). A job that goes to the end of its
 *   level gets a new one. A released job keeps its own. A row of queue 0 is not a job: it marks how far the
 *   last `clear` or `redrive` went.
 * - `attempts` that were used, `suspect` (0 or 1), `enqueued_at`, `due_at` (delayed jobs), `died_at` and
 *   `error` (dead letters). Times are Unix milliseconds.
 * - `id`; `headers`: a JSON object of texts, or empty; `body`: TEXT or BLOB, exactly as it was enqueued.
 * - `dedupe_ms`: how long the id stays taken after the job ended. -1 if it is free when the job starts. NULL
 *   if the id does not keep other jobs out.
 * - `key`, and its `turn`: 0 if the job is the next one of its key, 1 if it waits for others, 2 if it runs.
 *   NULL if it takes no part in that, for example because it is delayed.
 * - `saved`: the text that was last saved with the job. While the job is held, `eddy_appends` may have more.
 * - `retry_at`: the `due_at` of its last retry. A change of its key's rate does not shorten that delay.
 * - `mailbox`: its row of `eddy_mailboxes`, if it has signals or has waited for some. See `mailbox_rows.ts`.
 * - `urgent`: 1 while a signal lets it past the rates. See `limits/urgent.ts`.
 *
 * `eddy_history` has the `first` entry of each queue's history, and the `later` ones as JSON.
 *
 * `eddy_done` has the finished jobs that are kept, each until `until`. `place` counts them in the order in
 * which they finished, for each queue. A newer job replaces an older one with the same id, but the limit of
 * kept jobs counts both. Old rows are deleted a few at a time, when others are added. If a job with signals
 * is deleted before its `known_until`, its id moves to `eddy_seen`.
 *
 * `eddy_leases` has a row for each claim. `until` is the lease's deadline, and `held` a JSON list of the
 * `seq`s under it. `stopping` lists its cancelled jobs that have no verdict yet, and `cancelled` their ids.
 * An `ended` lease is remembered until `until`, and `held` lists the deliveries that were lost.
 * `signalled` is 1 if one of its jobs may have got a signal since the claim.
 *
 * `eddy_seen` has keys that are remembered until `until`. Their `kind` is `job` (the id of a job that has
 * ended, with its key in `answer`), `request` (an enqueue, with its duplicates in `answer`), `group` (an
 * unfinished group of jobs, with the number of its acks in `answer`) or `key` (the key of jobs with a rate,
 * with the time when the next one may run, the time of the last claim and the rate's interval in `answer`).
 * The kind `ended` has the ids of acked jobs that had signals.
 *
 * `eddy_records` has the records, such as schedules. The column `records` of `eddy_queues` sums them up for
 * claims. The table also has the limits of single keys. See `limits/key_limits.ts`.
 *
 * `eddy_buffer` is empty, except in a Durable Object. See `buffer/mod.ts`.
 *
 * ## Large bodies
 *
 * A claim returns at most 16 MiB of bodies, but always at least one job. If it leaves ready jobs out for this
 * reason, its `nextDueMs` is 0.
 *
 * ## Other processes, and a full disk
 *
 * A verb waits up to `busyTimeoutMs` for other connections' transactions. The process is not blocked
 * meanwhile. If the wait was in vain, it fails with a `BrokerError` whose `unchanged` says that nothing was
 * done. Verbs of one connection run in turn, and the time of each begins when the one before it has ended.
 *
 * Enqueues keep a reserve: a file of 8 MB next to the database (`-reserve`), and 256 KB within it. On a full
 * disk they fail. Everything else may use the reserve, so all accepted jobs can run. A finished job is then
 * not kept if there is no room for it. In four cases you still have to make room:
 * - a single job of more than about 4 MB was accepted just before the disk was full;
 * - jobs went on to add others with their acks until the reserve was used up;
 * - another program used the reserve's space in the moment when it was given up;
 * - the database may not grow (a Durable Object's limit), and there are thousands of claims of one tiny job
 *   each within a minute.
 *
 * On Deno the reserve needs permission to read and write that file. Without it there is no reserve.
 *
 * ## Enqueueing from other programs
 *
 * Any program with SQLite 3.37 or later can insert a job. It can do so in a transaction on the same file
 * together with its own changes, so that both happen or neither.
 *
 * ```sql
 * INSERT INTO eddy_queues (name) VALUES ('emails') ON CONFLICT (name) DO NOTHING;
 * INSERT INTO eddy_jobs (queue, id, body)
 *   VALUES ((SELECT n FROM eddy_queues WHERE name = 'emails'), 'welcome-42', '{"to":"ada@example.org"}');
 * ```
 *
 * `level` and `headers` are optional. To delay the job, set `state` to `'delayed'` and `due_at` to Unix
 * milliseconds. A job with a `key` must be delayed, too. Its `due_at` can be 0. An `id` has 1 to 200
 * printable ASCII characters without spaces and `|`. Workers see the job within milliseconds. Insert a body
 * that contains a NUL character as a BLOB, because some drivers (Deno's) end a text there.
 *
 * @module
 */

import * as v from "valibot";
import type { Broker, BrokerQueue, Capability, QueueSettings } from "../../src/broker.ts";
import { checkedQueue } from "../kit/checked_queue.ts";
import { callable, type Diagnostics, having, isRecord, options } from "../kit/core.ts";
import { ALL_BUT_WAITS } from "../kit/offers.ts";
import { checkOptions } from "../kit/options.ts";
import { sqliteDiagnostics } from "./admin/diagnostics.ts";
import { SqliteConnection } from "./connection/connection.ts";
import type { SqlSource } from "./connection/driver.ts";
import { FILE_SUPPORT } from "./connection/file_support.ts";
import { Watchers } from "./delivery/watcher.ts";
import { SqliteQueue } from "./queue.ts";

export type { OpenDatabase } from "./connection/callers_driver.ts";
export {
  type SqlDriver,
  SqlRefusal,
  type SqlRow,
  type SqlSource,
  type SqlStatement,
  type SqlTrouble,
  SqlUnavailable,
  type SqlValue,
} from "./connection/driver.ts";
export { enqueueSync, type ObjectStorageWithAlarm } from "./enqueue/enqueue_sync.ts";

export interface SqliteBrokerOptions {
  /** The database, such as `bunSqlite({ file })`. Opened by the first `open()` of a queue. */
  readonly database: SqlSource;
  /**
   * Returns Unix milliseconds for leases, delays and windows. Default `Date.now`. All processes that share a
   * file must use the same clock.
   */
  readonly wallNow?: () => number;
}

const DRIVERS =
  'bunSqlite({ file }) from "eddy/adapters/sqlite/bun" or nodeSqlite({ file }) from "eddy/adapters/sqlite/node"';

const FIELDS = options({
  database: having<SqlSource>("open", DRIVERS),
  wallNow: v.nullish(callable<() => number>(), () => Date.now),
});

const OPTIONS = v.pipe(
  // People may pass the driver's options, because the driver is in a module of its own.
  v.custom<v.InferInput<typeof FIELDS>>(
    (given) => !isRecord(given) || "database" in given || !("file" in given),
    `the option database, set to ${DRIVERS}`,
  ),
  FIELDS,
);

/** A broker on a SQLite database. */
export class SqliteBroker implements Broker {
  readonly name = "sqlite";
  readonly capabilities: ReadonlySet<Capability> = ALL_BUT_WAITS;
  /** Always 0, because the engine runs in this process. */
  readonly requests = 0;
  readonly #connection: SqliteConnection;
  readonly #watchers: Watchers;
  readonly #wallNow: () => number;

  /** @throws {TypeError} when there is no database, an option is unknown, or the clock is not a function. */
  constructor(options: SqliteBrokerOptions) {
    const { database, wallNow } = checkOptions("SQLite", OPTIONS, options);
    this.#wallNow = wallNow;
    this.#connection = new SqliteConnection(database, FILE_SUPPORT);
    this.#watchers = new Watchers(this.#connection, this.#wallNow);
  }

  get isClosed(): boolean {
    return this.#connection.isClosed;
  }

  queue(name: string, settings: QueueSettings): BrokerQueue {
    return checkedQueue(
      this,
      name,
      settings,
      () => new SqliteQueue(name, settings, this.#connection, this.#watchers, this.#wallNow),
    );
  }

  async queues(): Promise<readonly string[]> {
    const connection = this.#connection;
    await connection.open();
    const rows = await connection.reading(() =>
      connection.read("list queues", (sql) => sql.queueNames.all()),
    );
    return rows.map(({ name }) => String(name));
  }

  diagnostics(): Diagnostics {
    return sqliteDiagnostics(this.#connection);
  }

  async close(): Promise<void> {
    this.#watchers.close();
    this.#connection.close();
  }
}
