/**
 * Reads from V8's log which functions of a bundle it has compiled. It does that at their first call.
 *
 * @module
 */
import { readFileSync } from "node:fs";

/** Returns the flags with which V8 writes that log. */
export function logFlags(log: string): string[] {
  return ["--log-function-events", "--no-logfile-per-isolate", `--logfile=${log}`];
}

/** Returns the functions so far as `file name`, in their order. The bundle must not be minified. */
export function compiledFunctions(log: string, script: string): string[] {
  const text = readFileSync(log, "utf8");
  const id = /^script-details,(\d+),main\.js,/m.exec(text)?.[1];
  // esbuild puts a comment before the code of each file.
  const files = [...readFileSync(script, "utf8").matchAll(/^\/\/ (\S+\.[mc]?[jt]s)$/gm)];
  const lines = text.matchAll(new RegExp(`^function,parse-function,${id},(\\d+),.*,(.*)$`, "gm"));
  return Array.from(
    lines,
    ([, at, name]) => `${files.findLast(({ index }) => index < Number(at))?.[1]} ${name}`,
  );
}
