/**
 * Finds modules that are started as programs of their own.
 *
 * @module
 */
import { extname } from "node:path";
import { fileURLToPath } from "node:url";

/**
 * Returns the path of another module. The package has `.js` files where the checkout has `.ts`.
 *
 * @param url the caller's `import.meta.url`.
 * @param name the other module's relative path, without its extension.
 */
export function moduleBeside(url: string, name: string): string {
  return fileURLToPath(new URL(`./${name}${extname(url)}`, url));
}
