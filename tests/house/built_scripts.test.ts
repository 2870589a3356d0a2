/** Tests that the build changes the meaning of no Lua script, no SQL and no constant. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { PGlite } from "@electric-sql/pglite";
import { VERSION } from "../../adapters/postgres/sql/constants.ts";
import { MIGRATION } from "../../adapters/postgres/sql/migration.ts";
import { buildPackage } from "../support/build_package.ts";

const ROOT = resolve(import.meta.dir, "../..");

let built: string;
let builtMigration: string;
beforeAll(async () => {
  built = mkdtempSync(join(tmpdir(), "eddy-built-"));
  await buildPackage(built);
  builtMigration = (await import(join(built, "adapters/postgres/sql/migration.js"))).MIGRATION;
}, 120_000);
afterAll(() => {
  rmSync(built, { recursive: true, force: true });
});

/** Returns the exports of the modules with Lua as JSON, which leaves out functions. */
async function luaIn(root: string, extension: string): Promise<string[]> {
  const folder = join(root, "adapters/redis/scripts");
  const names = readdirSync(folder).filter((name) => name.endsWith(extension));
  return await Promise.all(
    names.sort().map(async (name) => JSON.stringify(await import(join(folder, name)))),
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
    expect((await database.query("select n from eddy.version")).rows).toEqual([{ n: VERSION }]);
  } finally {
    await database.close();
  }
}, 120_000);

test("each constant that the build moves keeps its value", async () => {
  const numbers = await import(join(built, "src/numbers.js"));
  const moved: [found: number, expected: number][] = [];
  for (const path of new Bun.Glob("{src,adapters,runtimes}/**/*.js").scanSync(built)) {
    const imports = readFileSync(join(built, path), "utf8").matchAll(/^import \{ (\$\w+) as (\w+) \}/gm);
    for (const [, shared = "", name] of imports) {
      const source = readFileSync(join(ROOT, path.replace(/js$/, "ts")), "utf8");
      const value = new RegExp(`^(?:export )?const ${name}\\b[^=]*= (.*);$`, "m").exec(source)?.[1];
      moved.push([numbers[shared], new Function(`return ${value}`)()]);
    }
  }
  expect(moved.length).toBeGreaterThan(100);
  expect(moved.filter(([found, expected]) => found !== expected)).toEqual([]);
});

test("an object has the same fields without their declarations", async () => {
  const fieldsIn = async (path: string): Promise<object> => {
    const { BrokerRefusedError } = await import(path);
    return { ...new BrokerRefusedError("redis", "open", "No") };
  };
  expect(readFileSync(join(built, "src/errors.js"), "utf8")).not.toMatch(/^ +verb;$/m);
  expect(await fieldsIn(join(built, "src/errors.js"))).toStrictEqual(
    await fieldsIn(join(ROOT, "src/errors.ts")),
  );
});
