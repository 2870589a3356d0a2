/**
 * SQLite on Bun, loaded on first use.
 *
 * @module
 */
import type { SqlSource } from "../../adapters/sqlite/mod.ts";

/** Loads the driver for a SQLite file. Does not open the file yet. */
export async function openSqlite(file: string): Promise<SqlSource> {
  const { bunSqlite } = await import("../../adapters/sqlite/bun_driver.ts");
  return bunSqlite({ file });
}
