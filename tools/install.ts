/**
 * Runs `npm ci` in a folder with a lock file of its own, unless its packages are up to date.
 * Usage: `bun tools/install.ts FOLDER...`.
 *
 * @module
 */
import { execSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { resolve } from "node:path";
import process from "node:process";

type Packages = Readonly<Record<string, { readonly version?: string; readonly optional?: boolean }>>;

function packagesOf(lockFile: string): Packages {
  return existsSync(lockFile) ? JSON.parse(readFileSync(lockFile, "utf8")).packages : {};
}

function isUpToDate(folder: string): boolean {
  // npm writes this file at the end of an install.
  const installed = packagesOf(resolve(folder, "node_modules/.package-lock.json"));
  return Object.entries(packagesOf(resolve(folder, "package-lock.json")))
    .filter(([path, { optional }]) => path.startsWith("node_modules/") && !optional)
    .every(([path, { version }]) => path in installed && installed[path]?.version === version);
}

/**
 * Installs the packages of these folders, which are relative to the root. Prints only to standard error.
 *
 * @throws {Error} if npm fails.
 */
export function installPackages(...folders: readonly string[]): void {
  for (const folder of folders) {
    const cwd = resolve(import.meta.dirname, "..", folder);
    if (isUpToDate(cwd)) continue;
    console.warn(`Installing the packages of ${folder}`);
    // The level of `npm run --silent` is inherited, and would hide why npm fails.
    execSync("npm ci --loglevel error", { cwd, stdio: ["ignore", 2, 2] });
  }
}

if (import.meta.main) installPackages(...process.argv.slice(2));
