/** Tests that every mutant fits the source. `npm run mutants` runs them. */
import { expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { MUTANTS } from "./list.ts";

const ROOT = resolve(import.meta.dir, "../../..");

test("each mutant has its own name", () => {
  expect(new Set(MUTANTS.map(({ name }) => name)).size).toBe(MUTANTS.length);
});

test("each change matches its file exactly once, and has an effect", () => {
  const wrong = MUTANTS.flatMap(({ name, file, search, replace }) => {
    const times = readFileSync(join(ROOT, file), "utf8").split(search).length - 1;
    return times === 1 && search !== replace ? [] : [`${name}: ${times} times in ${file}`];
  });
  expect(wrong).toEqual([]);
});

test("the tests of each mutant exist", () => {
  const missing = MUTANTS.flatMap(({ name, tests }) =>
    tests.length === 0 ? [`${name}: none`] : tests.filter((one) => !existsSync(join(ROOT, one))),
  );
  expect(missing).toEqual([]);
});
