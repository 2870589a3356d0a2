/** A runtime loads every file that a door names. So the build resolves the doors, or commands start slowly. */
import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { buildPackage } from "../support/build_package.ts";

const ROOT = join(import.meta.dir, "../..");
const built = mkdtempSync(join(tmpdir(), "eddy-doors-"));
afterAll(() => rmSync(built, { recursive: true, force: true }));

/** Returns the built files that are loaded before this one runs. */
function loadedBy(entry: string): string[] {
  const transpiler = new Bun.Transpiler({ loader: "js" });
  const files = new Set([entry]);
  for (const file of files) {
    for (const { kind, path } of transpiler.scanImports(readFileSync(join(built, file), "utf8")))
      if (kind === "import-statement" && path.startsWith(".")) files.add(join(dirname(file), path));
  }
  return [...files];
}

test("built commands and routes load only the files behind their doors that they use", async () => {
  await buildPackage(built);
  const stats = loadedBy("runtimes/cli/commands/stats.js");
  expect(stats).toContain("src/producer/problems.js");
  expect(stats).not.toContain("src/worker/worker.js");
  expect(loadedBy("runtimes/app/mod.js")).not.toContain("src/move/queue.js");
}, 120_000);

test("the published package is built in the same way", () => {
  const { scripts } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
  expect(scripts.build).toContain("tools/resolve_doors.ts dist");
});
