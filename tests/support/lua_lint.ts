/**
 * A linter for the Lua scripts that Eddy sends to Redis. It allows only what means the same in Redis' Lua 5.1
 * and in gopher-lua 1.1.2. `upstash_model.ts` imitates the differences that depend on the data.
 *
 * @module
 */
import { checkClosures } from "./lua/closures.ts";
import { checkLibrary } from "./lua/library.ts";
import { checkNumbers } from "./lua/numbers.ts";
import { LuaScript, type Report } from "./lua/script.ts";
import { checkSyntax } from "./lua/syntax.ts";

/**
 * Returns the problems of a script.
 *
 * @throws {SyntaxError} if it is not Lua 5.1.
 */
export function lintLua(code: string): string[] {
  const script = new LuaScript(code);
  const problems = new Set<string>();
  const report: Report = (node, problem) => problems.add(`${problem}: ${script.lineOf(node)}`);
  for (const node of script.nodes) {
    checkSyntax(script, node, report);
    checkLibrary(script, node, report);
    checkNumbers(script, node, report);
  }
  checkClosures(script, report);
  // With the flag allow-key-locking, Upstash would refuse the keys that scripts derive.
  if (code.startsWith("#!")) problems.add("Scripts take no flags");
  return [...problems];
}
