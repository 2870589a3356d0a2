/**
 * Copies the checkout for commands that build it again, such as `npm pack`. Other tests use `dist` meanwhile.
 *
 * @module
 */
import { cp, symlink } from "node:fs/promises";
import { join, relative, resolve } from "node:path";

const ROOT = resolve(import.meta.dir, "../..");
/** Matches what the build does not read, and what other tests change. */
const LEFT_OUT = /^(\.(?!npmrc$|gitignore$)|tests$|bench$|(.*\/)?node_modules$|[^/]*\.sqlite)/;

/** Creates the folder, with the checkout's files and a link to its packages. */
export async function copyCheckout(folder: string): Promise<void> {
  await cp(ROOT, folder, { recursive: true, filter: (path) => !LEFT_OUT.test(relative(ROOT, path)) });
  await symlink(join(ROOT, "node_modules"), join(folder, "node_modules"));
}
