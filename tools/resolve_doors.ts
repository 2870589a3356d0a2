/**
 * In a built package, lets commands, routes and integrations import each name from the file behind its door.
 * A runtime loads every file that a door names, so each command would otherwise load the whole core.
 * Usage: `node tools/resolve_doors.ts dist`.
 *
 * @module
 */
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, relative, sep } from "node:path";
import process from "node:process";

const FOLDERS: readonly string[] = ["runtimes/cli", "src/http", "src/integrations"];
const DOORS: readonly string[] = [
  "src/mod",
  "src/internal",
  "src/http/mod",
  "src/http/internal",
  "src/schedules/mod",
];
/** An import or export of names, as tsc writes it. */
const STATEMENT: RegExp = /^((?:import|export)(?: type)?) \{([^}]*)\} from "(\.[^"]+)(\.[jt]s)";$/gm;

/** One name of a statement, such as `type A as B`. */
interface Specifier {
  readonly modifier: string;
  readonly name: string;
  readonly alias: string;
}

/** The file that a door takes a name from, without its extension, and the name that it has there. */
type Origins = ReadonlyMap<string, { readonly module: string; readonly name: string }>;

function specifiersOf(list: string): Specifier[] {
  return [...list.matchAll(/(type )?([\w$]+)(?: as ([\w$]+))?/g)].map(
    ([, modifier = "", name = "", alias = name]) => ({ modifier, name, alias }),
  );
}

function originsOf(door: string): Origins {
  const statements = [...readFileSync(door, "utf8").matchAll(STATEMENT)];
  return new Map(
    statements.flatMap(([, , list = "", path = ""]) =>
      specifiersOf(list).map(
        ({ name, alias }) => [alias, { module: join(dirname(door), path), name }] as const,
      ),
    ),
  );
}

function resolveIn(file: string, doors: ReadonlyMap<string, Origins>): void {
  const resolve = (
    statement: string,
    verb: string,
    list: string,
    path: string,
    extension: string,
  ): string => {
    const origins = doors.get(join(dirname(file), path));
    if (origins === undefined) return statement;
    const lines = specifiersOf(list).map(({ modifier, name, alias }) => {
      const origin = origins.get(name);
      if (origin === undefined) throw new Error(`${file} imports ${name}, which ${path} does not pass on`);
      const specifier = origin.name === alias ? alias : `${origin.name} as ${alias}`;
      const to = relative(dirname(file), origin.module).replaceAll(sep, "/");
      return `${verb} { ${modifier}${specifier} } from "${to.startsWith(".") ? to : `./${to}`}${extension}";`;
    });
    return lines.join("\n");
  };
  writeFileSync(file, readFileSync(file, "utf8").replace(STATEMENT, resolve));
}

const [built] = process.argv.slice(2);
if (built === undefined) throw new Error("Missing folder. Pass the output folder of tsc, such as dist");

// Tests build without declarations.
for (const extension of [".js", ".d.ts"].filter((one) => existsSync(join(built, `src/mod${one}`)))) {
  const doors = new Map(DOORS.map((door) => [join(built, door), originsOf(join(built, door + extension))]));
  for (const folder of FOLDERS) {
    for (const name of readdirSync(join(built, folder), { recursive: true, encoding: "utf8" }))
      if (name.endsWith(extension)) resolveIn(join(built, folder, name), doors);
  }
}
