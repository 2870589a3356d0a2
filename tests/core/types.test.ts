/**
 * Compiles the tests whose subject is types: those named `*types.test.ts`, and those that expect an error of
 * the compiler. No other test is type-checked.
 */
import { expect, test } from "bun:test";
import { globSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";

const ROOT = resolve(import.meta.dir, "../..");
const EXPECTS_ERROR = /^ *\/\/ @ts-expect-error/m;

test("the tests of types compile", async () => {
  const files = globSync("tests/**/*.test.ts", { cwd: ROOT, exclude: ["**/node_modules"] }).filter(
    (file) =>
      /^tests\/core\/.+\/\w*types\.test/.test(file) ||
      EXPECTS_ERROR.test(readFileSync(join(ROOT, file), "utf8")),
  );
  expect(files).toContain("tests/core/define/body_types.test.ts");
  const config = join(ROOT, "node_modules/.cache/tsconfig.types.json");
  const include = [...files, "runtimes/cloudflare/*.d.ts"].map((file) => join(ROOT, file));
  await Bun.write(config, JSON.stringify({ extends: join(ROOT, "tsconfig.json"), include, exclude: [] }));
  const lines = (
    await Bun.$`node_modules/.bin/tsc -p ${config} --listFiles`.cwd(ROOT).nothrow().text()
  ).split("\n");
  expect(lines).toEqual(expect.arrayContaining(files.map((file) => join(ROOT, file))));
  // The helpers of these tests need no annotations.
  const isOfHelper = (line) => line.startsWith("tests/") && !files.includes(line.split("(")[0]);
  expect(lines.filter((line) => / error TS\d/.test(` ${line}`) && !isOfHelper(line))).toEqual([]);
});
