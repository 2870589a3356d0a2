/**
 * The driver for `bun:sqlite`. It is a module of its own, so that the adapter loads on other runtimes.
 *
 * @module
 */
import type { Database, Statement } from "bun:sqlite";
import type { SqlRow, SqlSource, SqlStatement, SqlValue } from "./connection/driver.ts";
import { type FileDatabase, fileSource, type SqliteFileOptions } from "./connection/file.ts";

export type { SqliteFileOptions } from "./connection/file.ts";

/**
 * Returns the database in a file. It uses WAL, so readers never wait and several processes can share the
 * file.
 *
 * @example
 * ```ts
 * const broker = new SqliteBroker({ database: bunSqlite({ file: "eddy.sqlite" }) });
 * ```
 *
 * @throws {TypeError} when `synchronous`, `busyTimeoutMs` or the file's path is invalid.
 */
export function bunSqlite(options: SqliteFileOptions): SqlSource {
  return fileSource(options, { connect: (file) => new BunDatabase(file), codeOf });
}

class BunDatabase implements FileDatabase {
  readonly #db: Database;
  readonly #statements: Statement[] = [];

  constructor(file: string) {
    // An import would fail in a bundle for Node that has this driver too.
    const sqlite = process.getBuiltinModule("bun:sqlite") as { Database: typeof Database };
    this.#db = new sqlite.Database(file, { create: true, readwrite: true });
  }

  exec(sql: string): void {
    this.#db.run(sql);
  }

  prepare(sql: string): SqlStatement {
    const statement = this.#db.prepare(sql);
    this.#statements.push(statement);
    return new BunStatement(statement);
  }

  close(): void {
    for (const statement of this.#statements) statement.finalize();
    this.#db.close();
  }
}

class BunStatement implements SqlStatement {
  readonly #statement: Statement;

  constructor(statement: Statement) {
    this.#statement = statement;
  }

  run(...params: SqlValue[]): void {
    this.#statement.run(...params);
  }

  get(...params: SqlValue[]): SqlRow | undefined {
    return (this.#statement.get(...params) as SqlRow | null) ?? undefined;
  }

  all(...params: SqlValue[]): readonly SqlRow[] {
    return this.#statement.all(...params) as SqlRow[];
  }
}

function codeOf(error: unknown): number | undefined {
  const code = (error as { errno?: unknown } | null)?.errno;
  return typeof code === "number" ? code : undefined;
}
