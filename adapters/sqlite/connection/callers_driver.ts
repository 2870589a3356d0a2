/**
 * The driver for a connection that the caller has opened with `bun:sqlite`, `node:sqlite` or better-sqlite3.
 *
 * @module
 */
import type { SqlDriver, SqlRow, SqlStatement, SqlValue } from "./driver.ts";

/** The part of those libraries that is used. */
export interface OpenDatabase {
  exec(sql: string): unknown;
  prepare(sql: string): OpenStatement;
}

interface OpenStatement {
  run(...params: SqlValue[]): unknown;
  get(...params: SqlValue[]): unknown;
  all(...params: SqlValue[]): unknown[];
  /** Only in `node:sqlite`. */
  setReturnArrays?(enabled: boolean): void;
}

/** Runs statements on the caller's connection, and changes none of its settings. */
export class CallersDriver implements SqlDriver {
  readonly maxValueBytes = Number.POSITIVE_INFINITY;
  readonly #db: OpenDatabase & { query?(sql: string): OpenStatement };

  constructor(db: OpenDatabase) {
    this.#db = db;
  }

  exec(sql: string): void {
    this.#db.exec(sql);
  }

  /** The statement is prepared when it is used, because few of them are. */
  prepare(sql: string): SqlStatement {
    let prepared: OpenStatement | undefined;
    const statement = (): OpenStatement => {
      // Bun keeps a file open until all statements of `prepare` have ended, but ends those of `query` itself.
      if (this.#db.query !== undefined) return this.#db.query(sql);
      if (prepared === undefined) {
        prepared = this.#db.prepare(sql);
        // The connection may be set to return rows as arrays.
        prepared.setReturnArrays?.(false);
      }
      return prepared;
    };
    return {
      run: (...params) => void statement().run(...params),
      get: (...params) => plain(statement().get(...params)),
      all: (...params) =>
        statement()
          .all(...params)
          .map(plain) as SqlRow[],
    };
  }

  /** A savepoint is a part of the caller's transaction, or a transaction of its own if there is none. */
  transaction<T>(fn: () => T): T {
    this.exec("SAVEPOINT eddy");
    try {
      const result = fn();
      this.exec("RELEASE eddy");
      return result;
    } catch (error) {
      try {
        this.exec("ROLLBACK TO eddy; RELEASE eddy");
      } catch {
        // After some errors, such as a full disk, SQLite has already rolled back everything.
      }
      throw error;
    }
  }

  close(): void {}
}

/** Returns a row with numbers, even if the connection is set to return integers as BigInt. */
function plain(row: unknown): SqlRow | undefined {
  if (row === undefined || row === null) return undefined;
  const fields = Object.entries(row).map(([name, value]) => [
    name,
    typeof value === "bigint" ? Number(value) : value,
  ]);
  return Object.fromEntries(fields);
}
