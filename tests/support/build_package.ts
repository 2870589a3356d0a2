/**
 * Builds the current sources for a test, because `dist` may be older.
 *
 * @module
 */
import { copyFileSync, symlinkSync } from "node:fs";
import { join, resolve } from "node:path";

const ROOT = resolve(import.meta.dir, "../..");

/** Writes the modules as tsc emits them. */
export async function compile(folder: string): Promise<void> {
  const tsc = join(ROOT, "node_modules/.bin/tsc");
  await Bun.$`${tsc} -p tsconfig.build.json --declaration false --outDir ${folder}`.cwd(ROOT);
}

/** Fills an empty folder with the single modules of `dist`, and lets them find their dependencies. */
export async function buildPackage(folder: string): Promise<void> {
  await compile(folder);
  await finishPackage(folder);
}

/** Does the steps of the build that follow {@linkcode compile}, except joining the modules. */
export async function finishPackage(folder: string): Promise<void> {
  await Bun.$`${process.execPath} tools/strip_script_comments.ts ${folder}`.cwd(ROOT);
  await Bun.$`${process.execPath} tools/dashboard/write_assets.ts ${folder}`.cwd(ROOT);
  copyFileSync(join(ROOT, "package.json"), join(folder, "package.json"));
  symlinkSync(join(ROOT, "node_modules"), join(folder, "node_modules"));
}
