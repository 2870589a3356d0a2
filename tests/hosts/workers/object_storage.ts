import { Database, SQLiteError } from "bun:sqlite";
import type { SqlSource } from "../../../adapters/sqlite/connection/driver.ts";
import { durableObjectSqlite } from "../../../adapters/sqlite/connection/durable_object_driver.ts";
import type { AlarmStorage } from "../../../runtimes/cloudflare/types.ts";

/** Returns the SQL of an object's storage on Bun, for tests that need a simulated clock. */
export function objectStorage(): AlarmStorage {
  const db = new Database(":memory:");
  const exec: AlarmStorage["sql"]["exec"] = (query, ...bindings) => {
    try {
      if (query.includes(";")) db.run(query);
      const rows = query.includes(";") ? [] : db.query(query).all(...bindings);
      return { toArray: () => rows as Record<string, unknown>[] };
    } catch (error) {
      // workerd has SQLite's code in the text.
      throw error instanceof SQLiteError ? new Error(`${error.message}: ${error.code}`) : error;
    }
  };
  return { sql: { exec }, transactionSync: (fn) => db.transaction(fn)() } as AlarmStorage;
}

/** Returns an object's database whose buffer is parsed anew in each transaction, as after an eviction. */
export function reloadingDatabase(): SqlSource {
  const { sql, transactionSync } = objectStorage();
  let reads = 0;
  const exec: typeof sql.exec = (query, ...bindings) => {
    const rows = sql.exec(query, ...bindings).toArray();
    // Spaces make the text differ from the last one, which the buffer has kept.
    if (rows[0]?.contents) rows[0].contents += " ".repeat(1 + (reads++ % 2));
    return { toArray: () => rows };
  };
  return durableObjectSqlite({ sql: { exec }, transactionSync });
}
