/**
 * The rule for variables that closures share. When gopher-lua raises an error, it gives the closures of all
 * running functions their own copies. After `pcall` has caught the error, those no longer follow the original.
 *
 * @module
 */
import type { Node } from "luaparse";
import type { LuaScript, Report } from "./script.ts";

/** The chunk is exempt, because its fast paths catch errors. `enter` in `messages.ts` says what follows from that. */
export function checkClosures(script: LuaScript, report: Report): void {
  const catching = new Set<Node | undefined>();
  const survivors = new Set<Node | undefined>();
  const calls = script.nodes.filter((node) => node.type === "CallExpression");
  for (let before = -1; before < catching.size;) {
    before = catching.size;
    for (const call of calls) {
      const isPcall = script.globalName(call.base) === "pcall";
      if (!isPcall && !script.calleesOf(call).some((callee) => catching.has(callee))) continue;
      const caller = script.around(call, "FunctionDeclaration");
      catching.add(caller);
      if (!isTailCall(script, call)) survivors.add(caller);
    }
  }
  for (const { declaration, owner, closures, isReassigned } of script.variables) {
    if (isReassigned && closures.size > 0 && survivors.has(owner)) {
      report(declaration, `Keep ${declaration.name} in a table, because its function catches errors`);
    }
  }
}

function isTailCall(script: LuaScript, call: Node): boolean {
  const parent = script.parentOf(call);
  return parent?.type === "ReturnStatement" && parent.arguments.length === 1 && !script.isInParentheses(call);
}
