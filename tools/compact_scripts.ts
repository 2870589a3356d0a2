/**
 * Removes the comments from the Lua and SQL of a built package, because bundlers do not minify strings.
 * Usage: `node tools/compact_scripts.ts dist`.
 *
 * @module
 */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";

/** The text to remove, by folder. A comment has a line of its own, which no JavaScript looks like. */
const UNWANTED: Readonly<Record<string, RegExp>> = {
  // The tag `lua` would remove the indentation, too.
  "adapters/redis/scripts": /^ *(?:--(?: .*)?\n)?/gm,
  "adapters/postgres/sql": /^ *--(?: .*)?\n/gm,
};

const [built] = process.argv.slice(2);
if (built === undefined) throw new Error("Missing folder. Pass the output folder of tsc, such as dist");

for (const [folder, unwanted] of Object.entries(UNWANTED)) {
  for (const name of readdirSync(join(built, folder)).filter((one) => one.endsWith(".js"))) {
    const file = join(built, folder, name);
    writeFileSync(file, readFileSync(file, "utf8").replace(unwanted, ""));
  }
}
