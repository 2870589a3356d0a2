/**
 * Reads the repository's sources, and follows their imports. Paths are relative to its root.
 *
 * @module
 */
import { globSync, readFileSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";

export const ROOT = resolve(import.meta.dir, "../..");
const FOLDERS = ["src", "adapters", "runtimes", "tools", "examples", "tests"];
/** The parts that have rules of their own. The rest of `src` is the core. */
const PARTS = {
  conformance: "adapters/conformance/",
  cli: "runtimes/cli/",
  dashboard: "src/http/dashboard/",
  clients: "src/http/clients/",
  ai: "src/integrations/ai/",
  telemetry: "src/integrations/telemetry/",
};
export const ROOMS = [...FOLDERS, ...Object.keys(PARTS)];

function filesBelow(folder: string): string[] {
  return globSync(`${folder}/**/*.{ts,tsx}`, { cwd: ROOT, exclude: ["**/node_modules", "**/assets.ts"] });
}

export interface Source {
  readonly path: string;
  readonly text: string;
  /** The text without comments and the contents of strings. */
  readonly code: string;
  /** All specifiers, also those of types and of dynamic imports. */
  readonly imports: readonly string[];
  /** The specifiers that are left at run time. */
  readonly loads: readonly string[];
}

const transpilers = {
  ts: new Bun.Transpiler({ loader: "ts" }),
  tsx: new Bun.Transpiler({ loader: "tsx" }),
};

function loadsOf(path: string, text: string): string[] {
  const { imports } = transpilers[path.endsWith("x") ? "tsx" : "ts"].scan(text.replace(/^#!.*/, ""));
  return [...new Set(imports.map((one) => one.path))];
}

/** The transpiler removes these, but they connect files too. */
function typeImportsOf(text: string): string[] {
  return [...text.matchAll(/\b(?:import|export)\s+type\s[^;]*?from\s+"([^"]+)"/g)].map(
    (one) => one[1] as string,
  );
}

/** Blanks comments, strings, templates and regular expressions, so that only code is searched. */
function codeOf(text: string): string {
  return text
    .replace(/\/\*[\s\S]*?\*\//g, " ")
    .replace(/"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'/g, '""')
    .replace(/`(?:[^`\\]|\\.)*`/g, "``")
    .replace(/\/\/.*$/gm, " ");
}

export const sources: Source[] = FOLDERS.flatMap(filesBelow).map((path) => {
  const text = readFileSync(join(ROOT, path), "utf8");
  const loads = loadsOf(path, text);
  return { path, text, code: codeOf(text), imports: [...new Set([...loads, ...typeImportsOf(text)])], loads };
});
const byPath = new Map(sources.map((source) => [source.path, source]));

/** Returns the part that a path belongs to, or else its top folder. */
export function room(path: string): string {
  return (
    Object.entries(PARTS).find(([, folder]) => path.startsWith(folder))?.[0] ?? (path.split("/")[0] as string)
  );
}

/** Returns the target of an import: a path in this project, or a package's name. */
export function target(source: Source, specifier: string): string {
  if (!specifier.startsWith(".")) return specifier;
  return relative(ROOT, resolve(ROOT, dirname(source.path), specifier));
}

/** Returns a line for each import of a room's files that is not allowed. */
export function wrongImports(allowed: (source: Source, to: string) => boolean, inRoom: string): string[] {
  return sources
    .filter((source) => room(source.path) === inRoom)
    .flatMap((source) => source.imports.map((one) => ({ source, to: target(source, one) })))
    .filter(({ source, to }) => !allowed(source, to))
    .map(({ source, to }) => `${source.path} imports ${to}`);
}

/**
 * Returns these files, and all of the project that they import, also through others.
 *
 * @param through `"loads"` leaves out imports of types.
 */
export function reachedFrom(paths: readonly string[], through: "imports" | "loads" = "imports"): string[] {
  const reached = new Set(paths);
  for (const path of reached) {
    const source = byPath.get(path);
    if (source === undefined) throw new Error(`${path} is no source file`);
    for (const one of source[through]) if (byPath.has(target(source, one))) reached.add(target(source, one));
  }
  return [...reached].sort();
}

/** Returns the circles among files or folders, given what each of them imports. */
export function circlesIn(imports: ReadonlyMap<string, readonly string[]>): string[] {
  /** The paths whose imports were all followed. */
  const done = new Set<string>();
  const circles: string[] = [];
  const follow = (path: string, way: readonly string[]): void => {
    const from = way.indexOf(path);
    if (from >= 0) circles.push([...way.slice(from), path].join(" > "));
    if (from >= 0 || done.has(path)) return;
    for (const next of imports.get(path) ?? []) follow(next, [...way, path]);
    done.add(path);
  };
  for (const path of imports.keys()) follow(path, []);
  return circles;
}
