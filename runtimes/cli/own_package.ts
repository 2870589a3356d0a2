/**
 * Packs the running Eddy, whether it is a checkout or was installed.
 *
 * @module
 */
import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { cp, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { promisify } from "node:util";
import { CommandError } from "./flags.ts";
import { ownPath } from "./module_path.ts";

/** The folder of Eddy's package.json and templates. Built modules are one level deeper, in `dist`. */
export const PACKAGE_ROOT: string = ownPath(import.meta.url.endsWith(".ts") ? "." : "..");

/** Writes the packed file into a folder, and returns its name. */
export async function packInto(folder: string): Promise<string> {
  // Some versions of npm run `prepare` despite --ignore-scripts, so a copy without scripts is packed.
  const { scripts: _, ...manifest } = JSON.parse(await readFile(join(PACKAGE_ROOT, "package.json"), "utf8"));
  const file = `eddy-${manifest.version}.tgz`;
  const copy = await mkdtemp(join(tmpdir(), "eddy-pack-"));
  try {
    const filter = (path: string): boolean =>
      !manifest.files.some(
        (name: string) => name.startsWith("!") && join(PACKAGE_ROOT, name.slice(1)) === path,
      );
    // Like npm, skip what is missing. Tools that prune `node_modules` delete such files.
    for (const name of [...manifest.files, "LICENSE", "README.md"])
      if (existsSync(join(PACKAGE_ROOT, name)))
        await cp(join(PACKAGE_ROOT, name), join(copy, name), { recursive: true, filter });
    await writeFile(join(copy, "package.json"), JSON.stringify(manifest, null, 2));
    await pack(copy);
    await cp(join(copy, file), join(folder, file));
    return file;
  } finally {
    await rm(copy, { recursive: true, force: true });
  }
}

async function pack(cwd: string): Promise<void> {
  const run = promisify(execFile);
  try {
    await run("npm", ["pack", "--silent"], { cwd });
  } catch (error) {
    const hasOnlyBun = (error as { code?: unknown }).code === "ENOENT" && "Bun" in globalThis;
    if (!hasOnlyBun) {
      throw new CommandError("Cannot copy Eddy into the project: npm pack failed. Check that npm works");
    }
    await run(process.execPath, ["pm", "pack", "--quiet"], { cwd });
  }
}
