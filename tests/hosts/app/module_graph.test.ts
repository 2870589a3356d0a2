/** Supabase packs every module that a function can reach, and fails at a built-in one that it lacks. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { ROOT } from "../inside/process.ts";

/** Add a module only if Supabase's runtime has it. That is Deno 2.1.4 without `node:vm`. */
const ON_SUPABASE = [
  "async_hooks",
  "buffer",
  "crypto",
  "fs",
  "fs/promises",
  "module",
  "net",
  "path",
  "process",
  "timers",
  "tls",
];

test("eddy/app imports only built-in modules that Supabase has, also behind dynamic imports", () => {
  const transpiler = new Bun.Transpiler({ loader: "ts" });
  const files = new Set([resolve(ROOT, "runtimes/app/mod.ts")]);
  const builtIn = new Set<string>();
  for (const file of files) {
    for (const { path } of transpiler.scan(readFileSync(file, "utf8")).imports) {
      if (path.startsWith(".")) files.add(resolve(dirname(file), path));
      else if (path.includes(":")) builtIn.add(path);
    }
  }
  expect(files).toContain(resolve(ROOT, "adapters/sqlite/node_driver.ts"));
  expect([...builtIn].sort()).toEqual(ON_SUPABASE.map((name) => `node:${name}`));
});
