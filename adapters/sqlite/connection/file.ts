/**
 * A database in a file, for any runtime whose SQLite supports files. {@linkcode FileEngine} covers the
 * differences between runtimes.
 *
 * @module
 */

import { realpathSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import * as v from "valibot";
import { oneOf, options, whole } from "../../kit/core.ts";
import { checkOptions, textThat } from "../../kit/options.ts";
import { onceFree } from "./busy_wait.ts";
import { Reserve } from "./disk_reserve.ts";
import {
  type SqlDriver,
  SqlFull,
  SqlRefusal,
  type SqlSource,
  type SqlStatement,
  type SqlTrouble,
  SqlUnavailable,
} from "./driver.ts";

export interface SqliteFileOptions {
  /**
   * The database file. It is created if it is missing, but its folder is not. Relative to the current folder.
   */
  readonly file: string;
  /**
   * The data that a power failure may destroy. `"full"` (default): nothing, because each commit reaches the
   * disk before the verb returns. `"normal"`: the last commits. A crash of the process alone loses nothing in
   * either case.
   */
  readonly synchronous?: "full" | "normal";
  /**
   * How long a verb waits for another process to finish its transaction, in milliseconds. Default 2,000. The
   * process is not blocked meanwhile.
   */
  readonly busyTimeoutMs?: number;
}

const OPTIONS = options({
  file: v.pipe(
    textThat(
      (file) => file !== "" && file !== ":memory:" && !file.startsWith("file:") && !file.includes("\0"),
      "the path of a file. To keep jobs in memory, use the memory broker",
    ),
    // Resolve the path now, because the program may change its current folder later.
    v.transform((file) => resolve(file)),
  ),
  synchronous: v.optional(oneOf(["full", "normal"]), "full"),
  busyTimeoutMs: v.optional(whole(0), 2000),
});

/** A runtime's SQLite. */
interface FileEngine {
  /** Opens the file, and creates it if it is missing. */
  connect(file: string): FileDatabase;
  /** Returns SQLite's result code of an error, plain or extended. Undefined if it has none. */
  codeOf(error: unknown): number | undefined;
  /** Returns why the runtime itself refuses to open the file, if the error says so. */
  forbiddenBy?(error: unknown): string | undefined;
  /** True if the runtime permits reading and writing a path. Absent if it permits all paths. */
  mayUse?(path: string): boolean;
}

/** A connection of that SQLite. */
export interface FileDatabase {
  exec(sql: string): void;
  prepare(sql: string): SqlStatement;
  /** Also ends its statements. Called once. */
  close(): void;
}

/**
 * The shortest time between two checks that the file is still the same, for verbs that only read, in
 * milliseconds.
 */
const CHECK_EVERY_MS = 1000;
/** A database counts as full if its size limit leaves fewer pages than this. */
const FEW_PAGES = 16;

/**
 * Returns the database in a file. It uses WAL, so readers never wait and several processes can share the
 * file.
 *
 * @throws {InvalidOptionError} when an option is unknown or invalid.
 */
export function fileSource(options: SqliteFileOptions, engine: FileEngine): SqlSource {
  const { file, synchronous, busyTimeoutMs } = checkOptions("SQLite", OPTIONS, options);
  const trouble = (error: unknown) => (error instanceof SqlFull ? "full" : troubleOf(engine.codeOf(error)));
  return {
    where: file,
    trouble,
    async open(signal) {
      const db = connect(file, engine);
      const reservePath = `${realPath(file)}-reserve`;
      const reserve = engine.mayUse?.(reservePath) === false ? undefined : new Reserve(reservePath);
      try {
        db.exec("PRAGMA busy_timeout = 0");
        const isBusy = (error: unknown) => trouble(error) === "busy";
        const begin = () => onceFree(() => setUp(db, file, synchronous), { isBusy, busyTimeoutMs, signal });
        await begin().catch((error: unknown) => {
          // On a full disk SQLite cannot create the files that it keeps next to the database.
          const mayBeFull = trouble(error) === "full" || trouble(error) === "io";
          if (!mayBeFull || reserve?.giveUp() !== true) throw error;
          return begin();
        });
        return new FileDriver(db, new SameFiles(file, engine.mayUse), reserve, busyTimeoutMs);
      } catch (error) {
        db.close();
        throw error;
      }
    },
  };
}

function connect(file: string, engine: FileEngine): FileDatabase {
  try {
    return engine.connect(file);
  } catch (error) {
    if (error instanceof SqlRefusal) throw error;
    const forbidden = engine.forbiddenBy?.(error);
    if (forbidden !== undefined) throw new SqlUnavailable(forbidden, { cause: error });
    const trouble = troubleOf(engine.codeOf(error));
    if (trouble !== "other" && trouble !== "cantopen") throw error;
    throw new SqlUnavailable(whyUnopened(file), { cause: error });
  }
}

function whyUnopened(file: string): string {
  const folder = dirname(file);
  try {
    if (isFolder(file)) return "it is a folder, not a file";
    if (!isFolder(folder)) return `the folder ${folder} does not exist. Create it first`;
    return "the file cannot be opened or created. Check its permissions";
  } catch (error) {
    // The path cannot be read at all, for example because a name is too long or links form a loop.
    return `the path cannot be read (${(error as { code?: unknown }).code}). Use another path`;
  }
}

function isFolder(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isDirectory() ?? false;
}

/**
 * Switches the file to WAL and configures the connection. May be busy if several processes open a new file at
 * once.
 */
function setUp(db: FileDatabase, file: string, synchronous: "full" | "normal"): void {
  db.exec("PRAGMA journal_mode = WAL");
  const mode = db.prepare("PRAGMA journal_mode").get()?.journal_mode;
  if (mode !== "wal") {
    throw new SqlRefusal(
      `its journal mode is ${mode} and cannot be changed to WAL. Put the file ${file} on a local disk`,
    );
  }
  db.exec(`PRAGMA synchronous = ${synchronous}`);
  // On macOS, fsync alone does not empty the drive's own cache.
  if (synchronous === "full") db.exec("PRAGMA fullfsync = 1; PRAGMA checkpoint_fullfsync = 1");
  // The checks are for other programs. In tables from before version 5, they double the time of an insert.
  db.exec("PRAGMA ignore_check_constraints = 1");
  db.exec("PRAGMA journal_size_limit = 67108864");
}

class FileDriver implements SqlDriver {
  readonly maxValueBytes = 1_000_000_000;
  readonly busyTimeoutMs: number;
  readonly #db: FileDatabase;
  readonly #begin: SqlStatement;
  readonly #beginRead: SqlStatement;
  readonly #commit: SqlStatement;
  readonly #rollback: SqlStatement;
  readonly #dataVersion: SqlStatement;
  readonly #checkpoint: SqlStatement;
  readonly #freePages: SqlStatement;
  readonly #files: SameFiles;
  readonly #reserve: Reserve | undefined;
  #pagesLeft: SqlStatement | undefined;
  #checkedAt: number;
  #isClosed = false;

  constructor(db: FileDatabase, files: SameFiles, reserve: Reserve | undefined, busyTimeoutMs: number) {
    this.busyTimeoutMs = busyTimeoutMs;
    this.#db = db;
    this.#files = files;
    this.#reserve = reserve;
    this.#begin = db.prepare("BEGIN IMMEDIATE");
    this.#beginRead = db.prepare("BEGIN");
    this.#commit = db.prepare("COMMIT");
    this.#rollback = db.prepare("ROLLBACK");
    this.#dataVersion = db.prepare("PRAGMA data_version");
    this.#checkpoint = db.prepare("PRAGMA wal_checkpoint");
    this.#freePages = db.prepare("PRAGMA freelist_count");
    this.#checkedAt = performance.now();
  }

  exec(sql: string): void {
    this.#db.exec(sql);
  }

  prepare(sql: string): SqlStatement {
    return this.#db.prepare(sql);
  }

  transaction<T>(fn: () => T, addsJobs = false): T {
    const mustFit = addsJobs && this.#reserve?.hasRoom() === false;
    this.#begin.run();
    try {
      const result = fn();
      if (mustFit && this.#freePages.get()?.freelist_count === 0) {
        throw new SqlFull("the rest of the disk is reserved for running the jobs that are there");
      }
      this.#commit.run();
      // Do this before any caller learns that its data is stored.
      this.#look();
      return result;
    } catch (error) {
      try {
        this.#rollback.run();
      } catch {
        // SQLite may have rolled back already, as on a full disk. Deno 2.5 has no call that reports this.
      }
      throw error;
    }
  }

  snapshot<T>(fn: () => T): T {
    this.#beginRead.run();
    try {
      return fn();
    } finally {
      this.#commit.run();
    }
  }

  /**
   * Once everything in the log is in the database, SQLite writes the log from its start again and needs no
   * more space.
   */
  makeRoom(addsJobs: boolean): void {
    if (!addsJobs) this.#reserve?.giveUp();
    try {
      this.#checkpoint.get();
    } catch {
      // The database itself would have to grow.
    }
  }

  lacksRoom(): boolean {
    this.#pagesLeft ??= this.#db.prepare(
      "SELECT max_page_count - page_count + freelist_count AS n" +
        " FROM pragma_max_page_count, pragma_page_count, pragma_freelist_count",
    );
    return Number(this.#pagesLeft.get()?.n) < FEW_PAGES || this.#reserve?.hasRoom() === false;
  }

  sqliteVersion(): string {
    return String(this.#db.prepare("SELECT sqlite_version() AS version").get()?.version);
  }

  otherCommits(): number {
    return Number(this.#dataVersion.get()?.data_version ?? 0);
  }

  check(): void {
    if (performance.now() - this.#checkedAt >= CHECK_EVERY_MS) this.#look();
  }

  /**
   * A removed file stays usable for processes that have it open, and disappears with them. Jobs in it would
   * be lost.
   */
  #look(): void {
    const changed = this.#files.changed();
    if (changed !== undefined) {
      throw new SqlRefusal(
        `${changed} was removed or replaced while it was open. Stop all workers, restore the file or remove it, and start them again`,
      );
    }
    this.#checkedAt = performance.now();
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#db.close();
  }
}

/** By SQLite's primary result code, which is the low byte of the extended one. */
const TROUBLES: ReadonlyMap<number, SqlTrouble> = new Map<number, SqlTrouble>([
  [5, "busy"],
  [6, "busy"],
  [8, "readonly"],
  [10, "io"],
  [11, "corrupt"],
  [13, "full"],
  [14, "cantopen"],
  [26, "notadb"],
]);

function troubleOf(code: number | undefined): SqlTrouble {
  return code === undefined ? "other" : (TROUBLES.get(code & 0xff) ?? "other");
}

interface KnownFile {
  readonly path: string;
  readonly name: string;
  /** Undefined until the file was seen. SQLite creates the files next to the database when it needs them. */
  identity: string | undefined;
}

/**
 * Checks that a database and the files next to it (`-wal`, `-shm`) are still those that were opened. Takes
 * microseconds, so it can run in each transaction.
 */
class SameFiles {
  readonly #known: readonly KnownFile[];

  /** Ignores paths that `mayUse` refuses. */
  constructor(file: string, mayUse: (path: string) => boolean = () => true) {
    // SQLite follows a link, and keeps its files next to the link's target.
    const real = realPath(file);
    this.#known = [
      { path: file, name: "the file", identity: identityOf(file) ?? "none" },
      { path: `${real}-wal`, name: "its -wal file", identity: undefined },
      { path: `${real}-shm`, name: "its -shm file", identity: undefined },
    ].filter(({ path }) => mayUse(path));
  }

  /** Returns the name of a file that was removed or replaced, or undefined if all are the same. */
  changed(): string | undefined {
    for (const known of this.#known) {
      const identity = identityOf(known.path);
      known.identity ??= identity;
      if (identity !== known.identity) return known.name;
    }
    return undefined;
  }
}

function identityOf(path: string): string | undefined {
  const stat = statSync(path, { throwIfNoEntry: false });
  return stat === undefined ? undefined : `${stat.dev}:${stat.ino}`;
}

function realPath(file: string): string {
  try {
    return realpathSync(file);
  } catch {
    return file;
  }
}
