/**
 * The driver for `node:sqlite`, which Node and Deno have. It is a module of its own, so that the adapter
 * loads on other runtimes.
 *
 * On Deno the file needs `--allow-read` and `--allow-write`. The files that SQLite keeps next to it (`-wal`,
 * `-shm`) need no permission.
 *
 * @module
 */
import type { DatabaseSync, StatementSync } from "node:sqlite";
import {
  SqlRefusal,
  type SqlRow,
  type SqlSource,
  type SqlStatement,
  type SqlValue,
} from "./connection/driver.ts";
import { type FileDatabase, fileSource, type SqliteFileOptions } from "./connection/file.ts";

export type { SqliteFileOptions } from "./connection/file.ts";

/**
 * Returns the database in a file. It uses WAL, so readers never wait and several processes can share the
 * file.
 *
 * @example
 * ```ts
 * const broker = new SqliteBroker({ database: nodeSqlite({ file: "eddy.sqlite" }) });
 * ```
 *
 * @throws {TypeError} when `synchronous`, `busyTimeoutMs` or the file's path is invalid.
 */
export function nodeSqlite(options: SqliteFileOptions): SqlSource {
  return fileSource(options, { connect: (file) => new NodeDatabase(file), codeOf, forbiddenBy, mayUse });
}

class NodeDatabase implements FileDatabase {
  readonly #db: DatabaseSync;

  constructor(file: string) {
    // Supabase lacks this module, and refuses to bundle a function that can reach an import of it.
    const sqlite = process.getBuiltinModule("node:sqlite") as
      | { DatabaseSync: typeof DatabaseSync }
      | undefined;
    if (sqlite === undefined)
      throw new SqlRefusal("this runtime has no node:sqlite. Use Deno 2.9.1, Node 26 or another broker");
    this.#db = new sqlite.DatabaseSync(file);
  }

  exec(sql: string): void {
    this.#db.exec(sql);
  }

  prepare(sql: string): SqlStatement {
    return new NodeStatement(this.#db.prepare(sql));
  }

  close(): void {
    this.#db.close();
  }
}

class NodeStatement implements SqlStatement {
  readonly #statement: StatementSync;

  constructor(statement: StatementSync) {
    this.#statement = statement;
  }

  run(...params: SqlValue[]): void {
    this.#statement.run(...params);
  }

  get(...params: SqlValue[]): SqlRow | undefined {
    return this.#statement.get(...params);
  }

  all(...params: SqlValue[]): readonly SqlRow[] {
    return this.#statement.all(...params);
  }
}

/** SQLite's texts for the result codes that matter. Deno reports no code if `exec` or opening fails. */
const WORDS: readonly (readonly [string, number])[] = [
  ["database is locked", 5],
  ["database table is locked", 6],
  ["attempt to write a readonly database", 8],
  ["disk I/O error", 10],
  ["database disk image is malformed", 11],
  ["database or disk is full", 13],
  ["unable to open database file", 14],
  ["file is not a database", 26],
];

function codeOf(error: unknown): number | undefined {
  if (!(error instanceof Error)) return undefined;
  const { errcode, code } = error as { errcode?: unknown; code?: unknown };
  if (typeof errcode === "number") return errcode;
  if (code !== "ERR_SQLITE_ERROR") return undefined;
  return WORDS.find(([words]) => error.message.includes(words))?.[1];
}

/** Deno's error for a missing permission. */
function forbiddenBy(error: unknown): string | undefined {
  if (!(error instanceof Error) || error.name !== "NotCapable") return undefined;
  return "Deno does not permit reading and writing it. Allow both with --allow-read and --allow-write";
}

/** Deno prompts or throws if a path is used without permission. Other runtimes have no such permissions. */
function mayUse(path: string): boolean {
  const { Deno } = globalThis as {
    readonly Deno?: {
      readonly permissions: {
        querySync(asked: { readonly name: "read" | "write"; readonly path: string }): {
          readonly state: string;
        };
      };
    };
  };
  if (Deno === undefined) return true;
  const { permissions } = Deno;
  return (["read", "write"] as const).every(
    (name) => permissions.querySync({ name, path }).state === "granted",
  );
}
