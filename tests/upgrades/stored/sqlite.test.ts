/** Opens the SQLite files of the releases. `write_fixtures.ts` dumped them. */
import { Database } from "bun:sqlite";
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { bunSqlite } from "../../../adapters/sqlite/bun_driver.ts";
import { SqliteBroker } from "../../../adapters/sqlite/mod.ts";
import { SETTINGS } from "./case_queue.ts";
import { load, ROOT, releasesOf } from "./releases.ts";
import { checkAll } from "./scenario.ts";

const folder = mkdtempSync(join(tmpdir(), "eddy-stored-"));
afterAll(() => rmSync(folder, { recursive: true }));

function fileWith(statements: string[]) {
  const file = join(folder, crypto.randomUUID());
  using database = new Database(file);
  database.run(["BEGIN", ...statements, "COMMIT"].join(";\n"));
  return file;
}

/** Opens the file with today's code, and returns its columns and indexes. */
async function layoutOf(file: string) {
  const broker = new SqliteBroker({ database: bunSqlite({ file }) });
  await broker.queue("any", SETTINGS).open();
  await broker.close();
  using database = new Database(file);
  const sql = `SELECT s.name AS owner, iif(s.type = 'table', NULL, s.sql), c.*
    FROM sqlite_schema s LEFT JOIN pragma_table_info(s.name) c ORDER BY owner, cid`;
  return database.query(sql).values();
}

for (const [commit, cases] of releasesOf("sqlite")) {
  const { writtenAt, stored, statements } = await Bun.file(
    `${import.meta.dir}/fixtures/${commit}.json`,
  ).json();

  test(`the jobs that ${commit} stored open and run`, async () => {
    // The clock goes on from five seconds after the dump, when short delays and leases have ended.
    const behindMs = Date.now() - writtenAt - 5_000;
    const wallNow = () => Date.now() - behindMs;
    const database = bunSqlite({ file: fileWith(statements) });
    await using today = await load(ROOT, new SqliteBroker({ database, wallNow }));
    const platform = { ...today.platform, wallNow };
    expect(await checkAll({ ...today, platform }, stored)).toEqual({ passed: cases, failed: [] });
  });

  test(`a file of ${commit} gets the columns and indexes of a new one`, async () => {
    expect(await layoutOf(fileWith(statements))).toEqual(await layoutOf(fileWith([])));
  });
}

test("the upgrade keeps the count of a half-finished group for years", async () => {
  const { writtenAt, statements } = await Bun.file(`${import.meta.dir}/fixtures/e183adf3.json`).json();
  const file = fileWith(statements);
  await layoutOf(file);
  using database = new Database(file);
  const lasting = database.query("SELECT count(*) FROM eddy_seen WHERE kind = 'group' AND until > ?");
  expect(lasting.values(writtenAt + 1_000 * 86_400_000)).toEqual([[1]]);
});
