/**
 * The rules for numbers that are held as texts. Where Lua 5.1 converts such a text, gopher-lua may refuse it.
 * In arithmetic it reads one with a leading zero as octal, and Eddy stores places and counters like that.
 *
 * @module
 */
import type { Node } from "luaparse";
import type { LuaScript, Origin, Report } from "./script.ts";

const TEXT_COMMANDS = /^'(?:GET|HGET|LINDEX)'$/;
const TEXT_FUNCTIONS = ["string.format", "string.sub", "tostring"];

export function checkNumbers(script: LuaScript, node: Node, report: Report): void {
  if (node.type === "ForNumericStatement") {
    const limits = [node.start, node.end, node.step];
    if (limits.some((limit) => limit && mayBeText(script, limit))) report(node, "Use tonumber");
  }
  for (const operand of operandsOf(node)) {
    // JavaScript writes no leading zero into an argument.
    if (script.originsOf(operand).some((origin) => isStoredText(script, origin)))
      report(node, "Use tonumber");
    // In gopher-lua it is the largest finite number.
    if (script.globalName(operand) === "math.huge") report(node, "Do not compute with math.huge");
  }
}

/** True if the value may be an argument of the script or a stored text. Values in tables are not followed. */
export function mayBeText(script: LuaScript, node: Node): boolean {
  return script.originsOf(node).some((origin) => isArgument(script, origin) || isStoredText(script, origin));
}

function operandsOf(node: Node): Node[] {
  if (node.type === "UnaryExpression" && node.operator === "-") return [node.argument];
  return node.type === "BinaryExpression" && /[-+*/%^]/.test(node.operator) ? [node.left, node.right] : [];
}

function isArgument(script: LuaScript, { node }: Origin): boolean {
  const isUnpacked = node.type === "CallExpression" && script.libraryCall(node) === "unpack";
  const table = isUnpacked ? node.arguments[0] : node.type === "IndexExpression" ? node.base : undefined;
  return table !== undefined && script.originsOf(table).some((one) => script.globalName(one.node) === "ARGV");
}

function isStoredText(script: LuaScript, { node, index }: Origin): boolean {
  if (node.type === "BinaryExpression") return node.operator === "..";
  if (node.type !== "CallExpression") return false;
  const name = script.libraryCall(node) ?? "";
  const [first = "", second = ""] = node.arguments.map((arg) =>
    arg.type === "StringLiteral" ? arg.raw : "",
  );
  if (name.startsWith("redis.")) return TEXT_COMMANDS.test(first);
  if (name !== "string.match" && name !== "string.gmatch") return TEXT_FUNCTIONS.includes(name);
  // The capture `()` is a position.
  return second.replace(/%./g, "").match(/\(\)?/g)?.[index] !== "()";
}
