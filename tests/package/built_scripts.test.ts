/** Tests that the build removes the comments of Lua and SQL, and changes nothing else but imports. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { PGlite } from "@electric-sql/pglite";
import { SCHEMA_VERSION } from "../../adapters/postgres/sql/constants.ts";
import { MIGRATION } from "../../adapters/postgres/sql/migration.ts";
import { compile, finishPackage } from "../support/build_package.ts";

const ROOT = resolve(import.meta.dir, "../..");

let folder: string;
let plain: string;
let built: string;
let builtMigration: string;
beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), "eddy-built-"));
  [plain, built] = [join(folder, "plain"), join(folder, "built")];
  await compile(plain);
  cpSync(plain, built, { recursive: true });
  await finishPackage(built);
  builtMigration = (await import(join(built, "adapters/postgres/sql/migration.js"))).MIGRATION;
}, 120_000);
afterAll(() => {
  rmSync(folder, { recursive: true, force: true });
});

/** Returns the exports of the modules with Lua as JSON, which leaves out functions. */
async function luaIn(root: string, extension: string): Promise<string[]> {
  const scripts = join(root, "adapters/redis/scripts");
  const names = readdirSync(scripts, { recursive: true }).filter((name) => name.endsWith(extension));
  return await Promise.all(
    names.sort().map(async (name) => JSON.stringify(await import(join(scripts, name)))),
  );
}

test("Redis gets the same scripts, and so the same digests, as from the sources", async () => {
  const scripts = await luaIn(built, ".js");
  expect(scripts.join()).toContain("local function commit()");
  expect(scripts).toEqual(await luaIn(ROOT, ".ts"));
});

/** Returns the words, signs and quoted texts of SQL. */
function tokensOf(sql: string): string[] {
  return (sql.match(/'[^']*'|--.*|\w+|\S/g) ?? []).filter((token) => !token.startsWith("--"));
}

test("the SQL for Postgres loses only its comments", () => {
  expect(builtMigration).not.toContain("-- ");
  expect(tokensOf(builtMigration)).toEqual(tokensOf(MIGRATION));
});

test("Postgres accepts that SQL", async () => {
  const database = new PGlite();
  try {
    await database.exec(builtMigration);
    expect((await database.query("select n from eddy.version")).rows).toEqual([{ n: SCHEMA_VERSION }]);
  } finally {
    await database.close();
  }
}, 120_000);

test("all other code is the output of tsc", () => {
  const modulesIn = (root: string): string[] =>
    [...new Bun.Glob("{src,adapters,runtimes}/**").scanSync(root)].sort();
  expect(modulesIn(built)).toEqual(modulesIn(plain));
  expect(modulesIn(built)).toContain("src/mod.js");
  for (const path of modulesIn(built)) {
    const hasScripts = /^adapters\/(redis\/scripts|postgres\/sql)\//.test(path);
    const lines = readFileSync(join(plain, path), "utf8").split("\n");
    const kept = lines.filter((line) => !(hasScripts && /^ *--( |$)/.test(line)));
    expect(readFileSync(join(built, path), "utf8"), path).toBe(kept.join("\n"));
  }
}, 120_000);
