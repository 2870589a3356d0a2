/** Prints the rows that are left when one SQLite transaction has failed, and the next has not. */
import process from "node:process";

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
console.log(JSON.stringify(driver.prepare("SELECT name FROM rows").all()));
