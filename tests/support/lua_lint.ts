/**
 * A linter for the Lua scripts that Eddy sends to Redis.
 *
 * @module
 */
import { type Identifier, type Node, parse } from "luaparse";

/** The globals that both Redis and gopher-lua are known to have. */
const GLOBALS = new Set(
  "KEYS ARGV redis cjson string table math error ipairs next pairs pcall select tonumber tostring type unpack".split(
    " ",
  ),
);

/** Lua allows 200 locals in a function. gopher-lua counts temporary values too. */
const MOST_LOCALS = 180;

/** A repetition of any byte, or of all but a line's end, could run along a body or a saved text. */
const UNBOUNDED = /(?:(?<!%)\.|\[\^(?:\\t)?\\n\]|\[%z[^\]]*\])[*+-]/;

/** True for comparisons, alone or joined by `and` and `or`. */
function isComparison(node: Node): boolean {
  if (node.type === "LogicalExpression") return isComparison(node.left) && isComparison(node.right);
  return node.type === "BinaryExpression" && /[<=>]/.test(node.operator);
}

/**
 * True if gopher-lua assigns this value correctly to an existing variable. If an operand before `and` is nil
 * or false, it keeps the old value. If one before `or` is true, it assigns that, even if an `and` follows.
 *
 * @param hasFallback true if an `or` follows the value.
 */
function isAssignable(value: Node | undefined, name: string, hasFallback = false): boolean {
  if (value?.type !== "LogicalExpression") return true;
  const isGuard = (node: Node): boolean => {
    if (node.type !== "LogicalExpression") {
      return hasFallback || isComparison(node) || (node.type === "Identifier" && node.name === name);
    }
    return node.operator === "and" ? isGuard(node.left) && isGuard(node.right) : isComparison(node);
  };
  const isLeftSafe = value.operator === "and" ? isGuard(value.left) : isAssignable(value.left, name, true);
  return isLeftSafe && isAssignable(value.right, name, hasFallback);
}

/**
 * Returns the problems of a script.
 *
 * @throws {SyntaxError} if it is not Lua 5.1.
 */
export function lintLua(code: string): string[] {
  const problems: string[] = [];
  const lines = code.split("\n");
  const report = (node: Node, what: string) =>
    problems.push(`${what}: ${lines[(node.loc?.start.line ?? 1) - 1]}`);
  const countLocals = (body: readonly Node[]) => {
    let locals = 0;
    for (const node of body) {
      if (node.type === "LocalStatement") locals += node.variables.length;
      if (node.type === "FunctionDeclaration") locals += 1;
    }
    if (locals > MOST_LOCALS) problems.push(`Too many locals: ${locals}`);
  };
  const chunk = parse(code, {
    luaVersion: "5.1",
    scope: true,
    locations: true,
    onCreateNode(node) {
      // gopher-lua assigns the first variable before it has evaluated the second value.
      if (node.type === "AssignmentStatement" && node.init.length > 1) report(node, "Assign separately");
      if (node.type === "AssignmentStatement" && node.variables[0]?.type === "Identifier") {
        if (!isAssignable(node.init[0], node.variables[0].name)) report(node, "Compare before `and`");
      }
      if (node.type === "StringLiteral" && UNBOUNDED.test(node.raw)) report(node, "Unbounded pattern");
      // Without a position, gopher-lua returns every byte, and a long text overflows its stack.
      if (node.type === "CallExpression" && node.arguments.length !== 2) {
        if (node.base.type === "MemberExpression" && node.base.identifier.name === "byte") {
          report(node, "Give string.byte one position");
        }
      }
      if (node.type === "Comment") report(node, "Give the comment its own line");
      if (node.type === "Chunk" || node.type === "FunctionDeclaration") countLocals(node.body);
    },
  });
  for (const name of (chunk as { globals?: Identifier[] }).globals ?? []) {
    if (!GLOBALS.has(name.name)) report(name, `Undefined name ${name.name}`);
  }
  // With the flag allow-key-locking, Upstash would refuse the keys that scripts derive.
  if (code.startsWith("#!")) problems.push("Scripts take no flags");
  return problems;
}
