import type { Diagnostics } from "../../kit/core.ts";
import type { SqliteConnection } from "../connection/connection.ts";
import type { Statements } from "../tables/statements.ts";
import { checkWalBug } from "./wal_bug.ts";

/** The jobs of a scratch queue. They are found by index, because a scan would block other queues' writes. */
const JOBS = [
  "state = 'ready'",
  "state = 'delayed'",
  "state = 'dead'",
  "turn IS NOT NULL",
  "seq IN (SELECT value FROM eddy_leases, json_each(held) WHERE queue = ?)",
].map((which) => `eddy_jobs WHERE queue = ? AND ${which}`);

const ROWS = [
  ...JOBS.flatMap((jobs) => [`eddy_mailboxes WHERE n IN (SELECT mailbox FROM ${jobs})`, jobs]),
  "eddy_records WHERE queue = ?",
  "eddy_leases WHERE queue = ?",
  "eddy_history WHERE queue = ?",
  "eddy_seen WHERE queue = ?",
  "eddy_queues WHERE n = ?",
];

/** Returns the doctor's access to a database. It has no settings to inspect, because Eddy chooses them. */
export function sqliteDiagnostics(connection: SqliteConnection): Diagnostics {
  return {
    async inspect() {
      await connection.open();
      const version = connection.sqliteVersion();
      return version === undefined ? [] : checkWalBug(version);
    },
    deleteScratch: (name) =>
      connection.write("delete the queue", (sql) => deleteQueue(connection, sql, name), false),
  };
}

function deleteQueue(connection: SqliteConnection, sql: Statements, name: string): void {
  const n = sql.queueNumber.get(name)?.n;
  if (typeof n !== "number") return;
  for (const rows of ROWS) connection.exec(`DELETE FROM ${rows.replaceAll("?", String(n))}`);
}
