/**
 * The parts of a connection that only a file needs: waiting for other processes, polling for their commits,
 * pauses for the event loop, and advice in errors. `SqliteBroker` passes them, so the bundle of a queue's
 * Durable Object lacks them.
 *
 * @module
 */
import type { Patience } from "./busy_wait.ts";
import type { SqlTrouble } from "./driver.ts";
import { type ExplainTrouble, TROUBLE_MESSAGES } from "./errors.ts";
import { Pauses } from "./event_loop_pauses.ts";
import { TransactionQueue } from "./transactions.ts";

export interface FileSupport {
  readonly transactions: (patience: Patience) => TransactionQueue;
  readonly pauses: () => Pauses;
  readonly poll: typeof poll;
  readonly explain: ExplainTrouble;
}

export const FILE_SUPPORT: FileSupport = {
  transactions: (patience) => new TransactionQueue(patience),
  pauses: () => new Pauses(),
  poll,
  explain,
};

/**
 * How often to check for commits of other connections. A check takes microseconds, and runs only while
 * somebody watches.
 */
const LOOK_EVERY_MS = 5;

/** The message for each kind of error, with what users can do. */
const FILE_SENTENCES: Readonly<Record<Exclude<SqlTrouble, "cantopen">, string>> = {
  busy: "another process has kept a transaction open for longer than busyTimeoutMs. End that transaction, or raise busyTimeoutMs",
  full: TROUBLE_MESSAGES.full,
  io: "reading or writing the file failed. Check the disk",
  readonly: "the file is read-only. Let this process write to the file and its folder",
  corrupt:
    "the file is damaged. Stop all workers and restore it, or recover what can be read with sqlite3's .recover",
  notadb: "the file is not a SQLite database. Use another file",
  other: TROUBLE_MESSAGES.other,
};

function explain(trouble: SqlTrouble, verb: string, where: string, error: unknown): string {
  if (trouble === "full" && verb === "clear") {
    return "the disk is full, and deleting jobs needs some space, too. Free as much as the size of the -wal file next to the database, then clear again";
  }
  if (trouble === "cantopen") {
    return `the file, or its -wal or -shm file, cannot be opened or created. Let this process write to the folder ${folderOf(where)}`;
  }
  const code = (error as { code?: unknown } | null)?.code;
  return trouble === "other" && typeof code === "string"
    ? `${TROUBLE_MESSAGES.other} (${code})`
    : FILE_SENTENCES[trouble];
}

/** Not from `node:path`, which some runtimes of this adapter lack. */
function folderOf(file: string): string {
  const end = Math.max(file.lastIndexOf("/"), file.lastIndexOf("\\"));
  return end < 0 ? "." : file.slice(0, Math.max(1, end));
}

/** Calls `check` regularly. Returns a function that ends this. */
function poll(check: () => void): () => void {
  const timer = setInterval(check, LOOK_EVERY_MS);
  unref(timer);
  return () => clearInterval(timer);
}

/** The timer must not keep the process alive. Where timers are numbers, they cannot. */
function unref(timer: unknown): void {
  (timer as { unref?: () => void }).unref?.();
}
