/** Lints the scripts as they are sent to Redis. */
import { expect, test } from "bun:test";
import { EXCHANGE_OVERHEAD_BYTES, OVERHEAD_BYTES } from "../../adapters/redis/enqueue_parts.ts";
import { lua } from "../../adapters/redis/scripts/lua.ts";
import * as SCRIPTS from "../../adapters/redis/scripts/mod.ts";
import { lintLua } from "../support/lua_lint.ts";

test.each(Object.entries(SCRIPTS))("%s passes the linter, and fits beside a request's jobs", (name, code) => {
  expect(lintLua(code)).toEqual([]);
  const room = name === "EXCHANGE" ? EXCHANGE_OVERHEAD_BYTES - 32_000 : OVERHEAD_BYTES - 2000;
  expect(JSON.stringify(code).length).toBeLessThan(room);
});

test.each([
  ["local function a() return b() end local function b() end", "Undefined name b"],
  ["count = 1", "Undefined name count"],
  ["local a, b = 1, 2 a, b = -b, -a", "Assign separately"],
  ["return string.match(ARGV[1], '|.*')", "Unbounded pattern"],
  ["return string.match(ARGV[1], '^[^\\n]*')", "Unbounded pattern"],
  ["return string.byte(ARGV[1])", "Give string.byte one position"],
  ["local a = true a = a and string.find('', 'b') and 1 return a", "Compare before `and`"],
  ["local a = 1 a = (ARGV[1] or ARGV[2]) and a or 2 return a", "Compare before `and`"],
  ["return 1 -- one", "Give the comment its own line"],
  [`return (function() ${"local a ".repeat(181)} end)()`, "Too many locals"],
  ["#!lua flags=allow-key-locking\nreturn 1", "Scripts take no flags"],
])("the linter objects to %j", (code, problem) => {
  expect(lintLua(code)).toEqual([expect.stringContaining(problem)]);
});

test("comments and indentation are not sent, and strings stay as they are", () => {
  const code = lua`
    -- A comment.

    return '--\n', ${1}
  `;
  expect(code).toBe("\nreturn '--\\n', 1\n");
});
