/** The doctor names a SQLite that can corrupt a file in WAL mode. */
import { afterAll, expect, test } from "bun:test";
import { bunSqlite } from "../../../adapters/sqlite/bun_driver.ts";
import { SqliteBroker } from "../../../adapters/sqlite/mod.ts";
import { scratch } from "../../surfaces/cli/process.ts";

const folder = await scratch();
afterAll(() => folder[Symbol.asyncDispose]());

async function findingsFor(version: string) {
  const source = bunSqlite({ file: folder.file("jobs.sqlite") });
  const open = async () => Object.assign(await source.open(), { sqliteVersion: () => version });
  const broker = new SqliteBroker({ database: { ...source, open } });
  return await broker
    .diagnostics()
    .inspect()
    .finally(() => broker.close());
}

test.each(["3.9.2", "3.44.5", "3.45.6", "3.50.6", "3.51.0", "3.51.2"])("%s has the bug", async (version) => {
  expect(await findingsFor(version)).toMatchObject([
    {
      check: "version",
      status: "warning",
      message: expect.stringContaining(`SQLite ${version} can corrupt`),
    },
  ]);
});

test.each(["3.44.6", "3.50.7", "3.51.3", "3.51.10", "3.53.0"])("%s has its fix", async (version) => {
  expect(await findingsFor(version)).toEqual([]);
});
