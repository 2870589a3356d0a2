/**
 * Keeps one copy of Eddy in a command that Bun runs from source. Bun would take the worker's imports from
 * `dist`, whose classes fail `instanceof` for the command's errors. On Deno, `exports` in deno.json does this.
 *
 * @module
 */
import { readFileSync } from "node:fs";

const ROOT = new URL("../../../", import.meta.url);

/** Makes `eddy` and its other entries resolve to the source that is running. */
export function importEddyFromSource(): void {
  const manifest = readFileSync(new URL("package.json", ROOT), "utf8");
  const { exports } = JSON.parse(manifest) as { exports: Record<string, string | { default: string }> };
  Bun.plugin({
    name: "eddy",
    setup(build) {
      for (const [entry, target] of Object.entries(exports)) {
        if (typeof target === "string") continue;
        const source = Bun.fileURLToPath(new URL(target.default.replace(/dist\/(.+)\.js$/, "$1.ts"), ROOT));
        build.module(entry.replace(".", "eddy"), () => ({
          contents: `export * from ${JSON.stringify(source)};`,
          loader: "js",
        }));
      }
    },
  });
}
