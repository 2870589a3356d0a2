/**
 * Explains why a runtime could not load a file.
 *
 * @module
 */
import { existsSync } from "node:fs";
import { basename, dirname, join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { stripVTControlCharacters } from "node:util";

/**
 * Returns what is wrong with an import that other runtimes accept, and what to do. Undefined if the error has
 * another reason. Never throws, whatever was thrown.
 */
export function importFault(thrown: unknown): string | undefined {
  try {
    const { code, message } = thrown as { code?: unknown; message?: unknown };
    if (code !== "ERR_MODULE_NOT_FOUND" && code !== "ERR_UNSUPPORTED_DIR_IMPORT") return undefined;
    return missingExtension(stripVTControlCharacters(String(message)));
  } catch {
    return undefined;
  }
}

/** Deno does not find `mail.ts` for an import of `./mail` or `./mail.js`. */
function missingExtension(message: string): string | undefined {
  const [, wanted] = /["']((?:file:\/\/)?\/[^"']+)["']/.exec(message) ?? [];
  if (wanted === undefined) return undefined;
  const path = wanted.startsWith("file:") ? fileURLToPath(wanted) : wanted;
  const found = [`${path}.ts`, path.replace(/\.js$/, ".ts"), join(path, "index.ts")].find(
    (file) => file !== path && existsSync(file),
  );
  if (found === undefined) return undefined;
  const [, importer = ""] = /(?: imported from | at file:\/\/)(\/.+?)(?::\d+:\d+)?$/.exec(message) ?? [];
  const where = importer === "" ? "" : ` in ${basename(importer)}`;
  const file = relative(dirname(path), found);
  return `an import${where} names "${basename(path)}", but the file is "${file}". Write that name in the import`;
}

/** Returns the place that Node puts before the stack of a syntax error: ` at /app/worker.ts:12`. */
export function placeBefore(stack: string | undefined): string {
  const [, place] = /^(\/.+:\d+)\n/.exec(String(stack)) ?? [];
  return place === undefined ? "" : ` at ${place}`;
}

/** Returns the text of an error from a loader in one line: without colours and quoted code. */
export function loaderText({ message }: Error): string {
  const lines = stripVTControlCharacters(message).split("\n");
  return lines
    .filter((line) => !/^\s*\d*\s*\|/.test(line))
    .map((line) => line.trim())
    .join(" ");
}
