/**
 * Finds Eddy's own files. Other modules cannot use their own URL for that, because the build joins them.
 *
 * @module
 */
import { extname } from "node:path";
import { fileURLToPath } from "node:url";

/** Resolves a path from the folder that has `src` and `runtimes`: the checkout, or a package's `dist`. */
export function ownPath(path: string): string {
  return fileURLToPath(new URL(`../../${path}`, import.meta.url));
}

/** Returns the path of a program in `runtimes`. The package has `.js` files where the checkout has `.ts`. */
export function programPath(name: string): string {
  return ownPath(`runtimes/${name}${extname(import.meta.url)}`);
}
