/**
 * Removes comments and indentation from the Lua and SQL of a built package, because bundlers do not minify strings.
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

/** A template that begins with SQL, up to its end or to a template within it. */
const SQL_TEMPLATE = /`\s*(ALTER|CREATE|DELETE|INSERT|SELECT|UPDATE|WITH)\b[^`]*`/g;

const [built] = process.argv.slice(2);
if (built === undefined) throw new Error("Missing folder. Pass the output folder of tsc, such as dist");

/** Changes the text of each module in a folder and below. */
const rewrite = (folder: string, change: (text: string, file: string) => string): void => {
  for (const name of readdirSync(join(built, folder), { recursive: true, encoding: "utf8" })) {
    const file = join(built, folder, name);
    if (name.endsWith(".js")) writeFileSync(file, change(readFileSync(file, "utf8"), file));
  }
};

for (const [folder, unwanted] of Object.entries(UNWANTED))
  rewrite(folder, (text) => text.replace(unwanted, ""));

// Statements keep their line breaks, because the buffer of Durable Objects matches their text.
rewrite("adapters/sqlite", (text) =>
  text.replace(SQL_TEMPLATE, (sql, verb) => sql.replace(/\n\s*/g, /ALTER|CREATE/.test(verb) ? " " : "\n")),
);
