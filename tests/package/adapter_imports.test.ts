// needs: nothing
/** Checks that adapters use only the two contracts and their kit, and that the kit's door stays light. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";

const ROOT = resolve(import.meta.dir, "../..");
const CONTRACTS = ["src/broker.ts", "src/platform.ts"];

/** Returns the project's files that a file imports, also if it only imports types. */
function importsOf(path: string): string[] {
  const text = readFileSync(join(ROOT, path), "utf8").replace(/\/\*[\s\S]*?\*\//g, "");
  const found = text.matchAll(/\b(?:from |import |import\()"(\.[^"]+)"/g);
  return [...found].map(([, specifier]) => join(dirname(path), specifier as string));
}

test("only the doors of the adapters import more of src than the two contracts", () => {
  const files = [...new Bun.Glob("adapters/**/*.ts").scanSync(ROOT)];
  const doors = files.filter((path) =>
    importsOf(path).some((to) => to.startsWith("src/") && !CONTRACTS.includes(to)),
  );
  expect(doors.sort()).toEqual([
    "adapters/conformance/assert.ts",
    "adapters/conformance/core.ts",
    "adapters/conformance/steps.ts",
    "adapters/kit/core.ts",
    "adapters/kit/mod.ts",
  ]);
});

test("the kit loads neither the producer, nor the worker, nor workflows", () => {
  const transpiler = new Bun.Transpiler({ loader: "ts" });
  const loaded = new Set(["adapters/kit/core.ts", "adapters/kit/mod.ts"]);
  for (const path of loaded) {
    // The transpiler leaves out the imports of types, which load nothing.
    for (const { path: specifier } of transpiler.scan(readFileSync(join(ROOT, path), "utf8")).imports)
      if (specifier.startsWith(".")) loaded.add(join(dirname(path), specifier));
  }
  expect(loaded).toContain("src/errors.ts");
  expect([...loaded].filter((path) => /^src\/(producer|worker|workflow|compat)\//.test(path))).toEqual([]);
});
