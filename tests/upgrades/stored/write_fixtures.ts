/**
 * Lets each release store the cases in SQLite, and dumps the files into `fixtures/`. So `sqlite.test.ts`
 * needs no git history. Run it after adding a release, or changing a case's `store`.
 *
 * `npx bun tests/upgrades/stored/write_fixtures.ts [COMMIT]`
 *
 * @module
 */
import { Database } from "bun:sqlite";
import { JOB_STEP_CASES } from "./job_step_cases.ts";
import { hasWorkflows, load, ROOT, releasesOf, unpack } from "./releases.ts";
import { checkAll, storeAll } from "./scenario.ts";

/** Returns the statements that create the database again. */
function dump(file: string): string[] {
  using database = new Database(file);
  const column = (sql: string) => database.query(sql).values().flat() as string[];
  const rows = column("SELECT name FROM sqlite_schema WHERE type = 'table'").flatMap((table) => {
    const values = column(`SELECT name FROM pragma_table_info('${table}')`).map((name) => `quote("${name}")`);
    return column(
      `SELECT 'INSERT INTO ${table} VALUES (' || ${values.join(" || ',' || ")} || ')' FROM ${table}`,
    );
  });
  // Eddy reserves space with a very long text of zeros. The large values of runs are zeros too.
  const short = rows.map((row) =>
    row
      .replace(/'(0{1000,})'/, (_, { length }) => `hex(zeroblob(${length / 2}))`)
      .replace(/(?<=[ "])(?:00){500,}/g, ({ length }) => `'||hex(zeroblob(${length / 2}))||'`),
  );
  return [...column("SELECT sql FROM sqlite_schema WHERE sql IS NOT NULL"), ...short];
}

for (const [commit] of releasesOf("sqlite")) {
  if (commit !== (process.argv[2] ?? commit)) continue;
  using folder = unpack(commit);
  const file = `${folder.root}/jobs.db`;
  const { SqliteBroker } = await import(`${folder.root}/adapters/sqlite/mod.ts`);
  const { bunSqlite } = await import(`${folder.root}/adapters/sqlite/bun_driver.ts`);
  await using release = await load(folder.root, new SqliteBroker({ database: bunSqlite({ file }) }));
  const stored = await storeAll(release, hasWorkflows(commit));
  // Stored stack traces name this machine's folders.
  const statements = dump(file).map((sql) =>
    sql.replaceAll(`${folder.root}/`, "").replaceAll(`${process.cwd()}/`, ""),
  );
  const fixture = { writtenAt: Date.now(), stored, statements };
  if (release.ai) {
    // This proves that the cases expect the idempotency keys of the release.
    // Only today's code makes dead letters of the jobs with job.step.
    const finishable = Object.entries(stored).filter(
      ([name]) => name !== "steps" && !(name in JOB_STEP_CASES),
    );
    const { failed } = await checkAll(release, Object.fromEntries(finishable), (name, result) => {
      stored[name] = result ?? stored[name];
    });
    if (failed.length > 0) throw new Error(`${commit} cannot finish its own cases:\n${failed.join("\n")}`);
  }
  const path = `${import.meta.dir}/fixtures/${commit}.json`;
  await Bun.write(path, JSON.stringify(fixture, null, 2));
  await Bun.$`${ROOT}/tests/node_modules/.bin/biome format --write ${path}`;
}
