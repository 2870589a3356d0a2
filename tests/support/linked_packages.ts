/**
 * Gives a folder outside `tests` the packages that a test can import.
 *
 * @module
 */
import { existsSync, mkdirSync, readdirSync, symlinkSync } from "node:fs";
import { join, resolve } from "node:path";

const ROOT: string = resolve(import.meta.dir, "../..");
/** A copy of the checkout is its own Eddy. Hidden files belong to one installation. */
const LEFT_OUT: RegExp = /^(eddy$|\.(?!cache$))/;

/** Links the packages of the root, the tests and the shop into the folder, beside those that it has. */
export function linkPackages(folder: string): void {
  for (const owner of [".", "tests", "examples/shop"])
    linkMissing(join(ROOT, owner, "node_modules"), join(folder, "node_modules"));
}

function linkMissing(from: string, to: string): void {
  mkdirSync(to, { recursive: true });
  for (const name of readdirSync(from)) {
    if (name.startsWith("@") || name === ".bin") linkMissing(join(from, name), join(to, name));
    else if (!LEFT_OUT.test(name) && !existsSync(join(to, name)))
      symlinkSync(join(from, name), join(to, name));
  }
}
