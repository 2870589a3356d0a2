/**
 * SQLite on Node and Deno, loaded on first use.
 *
 * @module
 */
import type { SqlSource } from "../../adapters/sqlite/mod.ts";

/** Loads the driver for a SQLite file. Does not open the file yet. */
export async function openSqlite(file: string): Promise<SqlSource> {
  const { nodeSqlite } = await import("../../adapters/sqlite/node_driver.ts");
  return nodeSqlite({ file });
}
