/**
 * Finds a program: on `PATH`, where Debian installs it, or in `node_modules/.cache`.
 *
 * @module
 */
import { globSync } from "node:fs";
import { join, resolve } from "node:path";
import { install, isInstalled } from "./install.ts";
import { PACKAGES, type Package } from "./packages.ts";

const CACHE = resolve(import.meta.dir, "../../../node_modules/.cache");

/**
 * Returns the path of a program. Installs its package first if it is missing.
 *
 * @throws {Error} if the test file has not declared the need, or the package cannot be installed.
 */
export function program(name: string): string {
  const entry = Object.entries(PACKAGES).find(([, { programs }]) => name in programs);
  if (entry === undefined)
    throw new Error(`Unknown program "${name}". Add it to tests/support/programs/packages.ts`);
  const [key, source] = entry;
  assertDeclared(source.need);
  // The programs of a package must come from one installation.
  const own = new Map(Object.keys(source.programs).map((one) => [one, onMachine(one, source)]));
  if (![...own.values()].includes(undefined)) return own.get(name) as string;

  const folder = join(CACHE, key);
  if (!isInstalled(folder)) {
    console.warn(`Installing ${key} in ${folder}`);
    install(source, folder);
  }
  const [path] = [source.condaBin ?? "bin", "bin"].flatMap((bin) => search(name, source, join(folder, bin)));
  if (path === undefined) throw new Error(`${folder} has no ${name}. Delete that folder, and try again`);
  return path;
}

function onMachine(name: string, source: Package): string | undefined {
  const paths = [...search(name, source, process.env.PATH ?? ""), ...globSync(`/${source.programs[name]}`)];
  return paths.find((path) => source.accepts?.(path) ?? true);
}

function search(name: string, { aliases = [] }: Package, PATH: string): string[] {
  return [name, ...aliases].flatMap((one) => Bun.which(one, { PATH }) ?? []);
}

/** Throws if the runner started this file without the need. A plain `bun test FILE` may use anything. */
function assertDeclared(need: string): void {
  const declared = process.env.TEST_NEEDS?.split(",").filter(Boolean);
  if (declared === undefined || declared.includes(need)) return;
  const line = `// needs: ${[...declared.filter((one) => one !== "slow"), need].join(", ")}`;
  throw new Error(`This test file uses ${need} without declaring it. Begin the file with "${line}"`);
}
