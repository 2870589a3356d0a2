/**
 * Removes the comments from the Lua and SQL of a built package, since bundlers leave strings as they are.
 * Usage: `node tools/strip_script_comments.ts dist`.
 *
 * @module
 */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";

const FOLDERS: readonly string[] = ["adapters/redis/scripts", "adapters/postgres/sql"];
/** A comment has a line of its own, which no JavaScript looks like. */
const COMMENT: RegExp = /^ *--(?: .*)?\n/gm;

const [built] = process.argv.slice(2);
if (built === undefined) throw new Error("Missing folder. Pass the output folder of tsc, such as dist");

for (const folder of FOLDERS) {
  for (const name of readdirSync(join(built, folder), { recursive: true, encoding: "utf8" })) {
    const file = join(built, folder, name);
    if (name.endsWith(".js")) writeFileSync(file, readFileSync(file, "utf8").replace(COMMENT, ""));
  }
}
