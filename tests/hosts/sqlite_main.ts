/** Prints the rows after a failed SQLite transaction and a good one, and the doctor's findings. */
import process from "node:process";
import { SqliteBroker } from "../../adapters/sqlite/mod.ts";

const file = process.env.FILE as string;
const source =
  "Bun" in globalThis
    ? (await import("../../adapters/sqlite/bun_driver.ts")).bunSqlite({ file })
    : (await import("../../adapters/sqlite/node_driver.ts")).nodeSqlite({ file });
const driver = await source.open();
driver.exec("CREATE TABLE rows (name TEXT)");
try {
  driver.transaction(() => driver.exec("INSERT INTO rows VALUES ('undone'); INSERT INTO missing VALUES (1)"));
} catch {
  driver.transaction(() => driver.exec("INSERT INTO rows VALUES ('kept')"));
}
const broker = new SqliteBroker({ database: source });
const findings = await broker.diagnostics().inspect?.();
await broker.close();
console.log(JSON.stringify({ rows: driver.prepare("SELECT name FROM rows").all(), findings }));
