/**
 * Makes a built package smaller in the ways that bundlers do not: they do not minify Lua and SQL, inline most
 * constants, or drop needless declarations of fields.
 * Usage: `node tools/compact_scripts.ts dist`.
 *
 * @module
 */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import process from "node:process";

/** The text to remove, by folder. A comment has a line of its own, which no JavaScript looks like. */
const UNWANTED: Readonly<Record<string, RegExp>> = {
  // The tag `lua` would remove the indentation, too.
  "adapters/redis/scripts": /^ *(?:--(?: .*)?\n)?/gm,
  "adapters/postgres/sql": /^ *--(?: .*)?\n/gm,
};

/** The folders with the code of Workers. */
const BUNDLED = ["src", "adapters", "runtimes/workers"];

/** The declaration of a module's constant that is a number, or a product of numbers. */
const NUMBER = /^(export )?const ([A-Z][A-Z\d_]*) = (\d[\d_.]*(?: \* \d[\d_.]*)*);$/gm;

/** A class's field without a value, if the first level of the constructor that follows sets it. */
const FIELD = /^ {4}(\w+);\n(?=(?: .*\n)*? {4}constructor\(.*\n(?: {8}.*\n)*? {8}this\.\1 = )/gm;

const [built] = process.argv.slice(2);
if (built === undefined) throw new Error("Missing folder. Pass the output folder of tsc, such as dist");

/** Changes the text of each module in a folder and below. */
const rewrite = (folder: string, change: (text: string, file: string) => string): void => {
  for (const name of readdirSync(join(built, folder), { recursive: true, encoding: "utf8" }).sort()) {
    const file = join(built, folder, name);
    if (name.endsWith(".js")) writeFileSync(file, change(readFileSync(file, "utf8"), file));
  }
};

for (const [folder, unwanted] of Object.entries(UNWANTED))
  rewrite(folder, (text) => text.replace(unwanted, ""));

// The assignment in the constructor creates the field.
for (const folder of BUNDLED) rewrite(folder, (text) => text.replace(FIELD, ""));

// esbuild inlines a constant only if its module has no imports. So all numbers move to one such module:
// `const MOST_JOBS = 1_000;` becomes `import { $1000 as MOST_JOBS } from "../numbers.js";`.
const numbersFile = join(built, "src/numbers.js");
const numbers = new Set<string>();
for (const folder of BUNDLED) {
  rewrite(folder, (text, file) =>
    text
      .replace(/\bNumber\.POSITIVE_INFINITY\b/g, "Infinity")
      .replace(NUMBER, (_, isExported, name, product: string) => {
        const value = product.split("*").reduce((total, one) => total * Number(one.replaceAll("_", "")), 1);
        const shared = `$${String(value).replace(/\W/g, "_")}`;
        const path = relative(dirname(file), numbersFile).replaceAll("\\", "/").replace(/^\w/, "./$&");
        numbers.add(`export const ${shared} = ${value};\n`);
        return `import { ${shared} as ${name} } from "${path}";${isExported ? ` export { ${name} };` : ""}`;
      }),
  );
}
writeFileSync(numbersFile, [...numbers].join(""));
