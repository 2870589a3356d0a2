/**
 * The shapes of code that gopher-lua compiles as Lua 5.1 does.
 *
 * @module
 */
import type { AssignmentStatement, ForGenericStatement, Node, TableConstructorExpression } from "luaparse";
import type { LuaScript, Report } from "./script.ts";

const LOOPS = ["WhileStatement", "RepeatStatement", "ForNumericStatement", "ForGenericStatement"] as const;

/** Lua allows 200 locals in a function. gopher-lua counts temporary values too. */
const MAX_LOCALS = 180;

/** gopher-lua stores a constructor's items in batches of 50, and misplaces what follows a full batch. */
const MAX_ITEMS = 49;

export function checkSyntax(script: LuaScript, node: Node, report: Report): void {
  if (mayBeginWithJump(node)) report(node, "Begin with a test of a value");
  switch (node.type) {
    case "AssignmentStatement":
      checkAssignment(script, node, report);
      break;
    case "LocalStatement":
      // In gopher-lua, the function would see the new variable instead of an outer one.
      if (node.init[0]?.type === "FunctionDeclaration") report(node, "Write `local function`");
      break;
    case "TableConstructorExpression":
      checkTable(node, report);
      break;
    case "ForGenericStatement":
      checkIterator(script, node, report);
      break;
    case "BreakStatement":
      checkBreak(script, node, report);
      break;
    case "NumericLiteral":
      // gopher-lua reads 0010 as 8.
      if (/^0[^.]/.test(node.raw)) report(node, "Write a decimal number without a leading zero");
      break;
    case "MemberExpression":
      if (node.indexer === ":") report(node, "Call the library function by its name");
      break;
    case "StringCallExpression":
    case "TableCallExpression":
      report(node, "Put the arguments in parentheses");
      break;
    case "Comment":
      report(node, "Give the comment its own line");
      break;
    case "Chunk":
    case "FunctionDeclaration":
      if (countLocals(node.body) > MAX_LOCALS) report(node, "Too many locals");
      break;
  }
}

/** If the body of a loop begins with an unconditional jump, gopher-lua misplaces the jump back to it. */
function mayBeginWithJump(node: Node): boolean {
  const isConstant = (test: Node): boolean =>
    test.type === "UnaryExpression" ? isConstant(test.argument) : test.type.endsWith("Literal");
  if (node.type === "LogicalExpression") return isConstant(node.left);
  const beginsWithBreak = "body" in node && node.body[0]?.type === "BreakStatement";
  return (
    (beginsWithBreak && node.type.endsWith("Statement")) ||
    ("condition" in node && isConstant(node.condition))
  );
}

function checkAssignment(script: LuaScript, node: AssignmentStatement, report: Report): void {
  const [target, value] = [node.variables[0] as Node, node.init[0] as Node];
  // gopher-lua assigns the first variable before it has evaluated the second value.
  if (node.init.length > 1) report(node, "Assign separately");
  if (target.type !== "Identifier") return;
  if (!isAssignable(value, target.name)) report(node, "Compare before `and`");
  // If the variable is the last parameter, gopher-lua overwrites it and the next locals for the call.
  if (value.type === "CallExpression" && script.isInParentheses(value)) {
    report(node, "Assign the call without parentheses");
  }
}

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
function isAssignable(value: Node, name: string, hasFallback = false): boolean {
  if (value.type !== "LogicalExpression") return true;
  const isGuard = (node: Node): boolean => {
    if (node.type !== "LogicalExpression") {
      return hasFallback || isComparison(node) || (node.type === "Identifier" && node.name === name);
    }
    return node.operator === "and" ? isGuard(node.left) && isGuard(node.right) : isComparison(node);
  };
  const isLeftSafe = value.operator === "and" ? isGuard(value.left) : isAssignable(value.left, name, true);
  return isLeftSafe && isAssignable(value.right, name, hasFallback);
}

function checkTable(node: TableConstructorExpression, report: Report): void {
  const items = node.fields.filter((field) => field.type === "TableValue");
  if (items.length > MAX_ITEMS) report(node, "Too many items in a constructor");
  const last = node.fields.at(-1);
  if (items.length === 0 || last === undefined || last.type === "TableValue") return;
  // gopher-lua would take the field's values for further items.
  if (last.value.type === "CallExpression" || last.value.type === "VarargLiteral") {
    report(node, "Put the named field before the items");
  }
}

/** If the loop does not supply an iterator's two arguments, gopher-lua passes leftovers instead of nil. */
function checkIterator(script: LuaScript, node: ForGenericStatement, report: Report): void {
  const isSafe = script.originsOf(node.iterators[0] as Node).every(({ node: origin }) => {
    if (origin.type === "FunctionDeclaration") return origin.parameters.length === 0;
    return ["ipairs", "pairs", "string.gmatch"].includes(script.libraryCall(origin) ?? "");
  });
  if (!isSafe || node.iterators.length > 1) report(node, "Loop over ipairs, pairs or string.gmatch");
}

/** After a `break` in an inner block, gopher-lua lets later locals overwrite the variables of a closure. */
function checkBreak(script: LuaScript, node: Node, report: Report): void {
  const loop = script.around(node, ...LOOPS);
  const isInLoop = (inner: Node | undefined): boolean =>
    inner !== undefined && (inner === loop || isInLoop(script.around(inner, ...LOOPS)));
  if (script.variables.some(({ closures, declaration }) => closures.size > 0 && isInLoop(declaration))) {
    report(node, "Do not break out of a loop whose locals a closure uses");
  }
}

function countLocals(body: readonly Node[]): number {
  let locals = 0;
  for (const node of body) {
    if (node.type === "LocalStatement") locals += node.variables.length;
    if (node.type === "FunctionDeclaration") locals += 1;
  }
  return locals;
}
