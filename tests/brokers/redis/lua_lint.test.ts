// needs: nothing
/** Lints the scripts as they are sent to Redis. */
import { expect, test } from "bun:test";
import type { FunctionDeclaration, Identifier, Node } from "luaparse";
import { EXCHANGE_OVERHEAD_BYTES, OVERHEAD_BYTES } from "../../../adapters/redis/enqueue_parts.ts";
import { lua } from "../../../adapters/redis/scripts/base/lua.ts";
import * as SCRIPTS from "../../../adapters/redis/scripts/mod.ts";
import { LuaScript } from "../../support/lua/script.ts";
import { lintLua } from "../../support/lua_lint.ts";

test.each(Object.entries(SCRIPTS))("%s passes the linter, and fits beside a request's jobs", (name, code) => {
  expect(lintLua(code)).toEqual([]);
  const room = name === "EXCHANGE" ? EXCHANGE_OVERHEAD_BYTES - 32_000 : OVERHEAD_BYTES - 2000;
  expect(JSON.stringify(code).length).toBeLessThan(room);
});

const BREAKS_OUT = `local get
for i = 1, 2 do if i == 1 then local a = 1 get = function() return a end break end end
local b, c, d, e, f = 2, 2, 2, 2, 2 return get()`;
const CATCHES = `local function attempt(work) pcall(work) end
local function count() local n = 0 local function add() n = n + 1 end attempt(function() error('no', 0) end) add() return n end
return count()`;

test.each([
  ["local function a() return b() end local function b() end", "Undefined name b"],
  ["count = 1", "Undefined name count"],
  ["return string.rep('a', '2')", "Undefined name string.rep"],
  ["local s = string return s.byte('ab')", "Undefined name string"],
  ["return {ARGV[1]:byte()}", "Call the library function by its name"],
  ["return {string.byte 'ab'}", "Put the arguments in parentheses"],
  ["local a, b = 1, 2 a, b = -b, -a return {a, b}", "Assign separately"],
  ["local a = true a = a and string.find('', 'b') and 1 return a", "Compare before `and`"],
  ["local a = 1 a = (ARGV[1] or ARGV[2]) and a or 2 return a", "Compare before `and`"],
  ["return (function(a) a = (tostring(a)) return a end)(1)", "Assign the call without parentheses"],
  ["local a = 1 local a = function() return type(a) end return a()", "Write `local function`"],
  ["return #{1, name = tostring(2)}", "Put the named field before the items"],
  [`return #{${"1, ".repeat(50)}unpack({2})}`, "Too many items in a constructor"],
  ["for key in next, {1} do return key end", "Loop over ipairs, pairs or string.gmatch"],
  [BREAKS_OUT, "Do not break out of a loop"],
  [CATCHES, "Keep n in a table"],
  ["for _ = 1, 2 do for _ in pairs(ARGV) do break end end return 1", "Begin with a test of a value"],
  [
    "local n = 0 for _ in pairs(ARGV) do if false then n = 9 end n = n + 1 end return n",
    "Begin with a test of a value",
  ],
  ["return 0010", "Write a decimal number"],
  ["return string.match('010|', '^%d+') + 0", "Use tonumber"],
  [
    "local call = redis.call local function open() return call('GET', 'a') end return open() - 1",
    "Use tonumber",
  ],
  ["local function whole(n) return string.format('%.0f', n) end return whole(ARGV[1])", "Use tonumber"],
  ["return string.sub('abc', ARGV[1])", "Use tonumber"],
  ["for i = 1, ARGV[1] do return i end", "Use tonumber"],
  ["return math.huge / 2 == math.huge", "Do not compute with math.huge"],
  ["return {string.byte(ARGV[1])}", "Call string.byte with (any number)"],
  ["return table.concat(ARGV)", "Call table.concat with (any any number number)"],
  ["return {pcall(function() error('no') end)}", "Call error with (any 0)"],
  ["return tonumber(string.match('a', '%d')) or 0", "Put string.match in parentheses"],
  ["return string.format('%g', 1 / 3)", "Use a plain format"],
  ["return string.format('%d %d', 1)", "Use a plain format"],
  ["return string.find('a b', '%f[%a]b')", "Use a plain, literal pattern"],
  ["return string.find('-', '[%a-z]')", "Use a plain, literal pattern"],
  ["return string.find('a', ARGV[1])", "Use a plain, literal pattern"],
  ["for a in string.gmatch('a', '^a') do return a end", "Use a plain, literal pattern"],
  ["return string.match(ARGV[1], '|.*')", "Unbounded pattern"],
  ["return string.match(ARGV[1], '^[^\\n]*')", "Unbounded pattern"],
  ["return 1 -- one", "Give the comment its own line"],
  [`return (function() ${"local a ".repeat(181)} end)()`, "Too many locals"],
  ["#!lua flags=allow-key-locking\nreturn 1", "Scripts take no flags"],
])("the linter objects to %j", (code, problem) => {
  expect(lintLua(code)).toEqual([expect.stringContaining(problem)]);
});

test("the head of the exchange script serves only the caller's own queue", () => {
  const script = new LuaScript(SCRIPTS.EXCHANGE);
  const functions = script.nodes.filter((node) => node.type === "FunctionDeclaration");
  const nameOf = ({ identifier }: FunctionDeclaration) => (identifier as Identifier | null)?.name ?? "";
  const reached = new Set<Node>(functions.filter((one) => /^(deliver_batch|conclude)$/.test(nameOf(one))));
  expect(reached.size).toBe(2);
  const calls = script.nodes.filter((node) => node.type === "CallExpression");
  const byCaller = Map.groupBy(calls, (call) => script.around(call, "FunctionDeclaration"));
  const byOuter = Map.groupBy(functions, (one) => script.around(one, "FunctionDeclaration"));
  for (const one of reached) {
    for (const inner of byOuter.get(one) ?? []) reached.add(inner);
    for (const call of byCaller.get(one) ?? []) {
      // `optional` runs the work of all its callers.
      if ((call.base as Identifier).name === "work") continue;
      for (const callee of script.calleesOf(call)) reached.add(callee);
    }
  }
  const enter = functions.find((one) => nameOf(one) === "enter") as Node;
  const changed = script.variables.filter((one) => one.isReassigned && one.closures.has(enter));
  const stale = (byOuter.get(undefined) ?? []).filter((one) => changed.some((it) => it.closures.has(one)));
  expect(stale.map(nameOf)).toContain("lease_key");
  expect(stale.filter((one) => reached.has(one)).map(nameOf)).toEqual([]);
});

test("comments and indentation are not sent, and strings stay as they are", () => {
  const code = lua`
    -- A comment.

    return '--\n', ${1}
  `;
  expect(code).toBe("\nreturn '--\\n', 1\n");
});
