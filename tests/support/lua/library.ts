/**
 * The library functions that scripts may call, and the arguments with which gopher-lua agrees with Lua 5.1.
 *
 * @module
 */
import type { CallExpression, Node } from "luaparse";
import { mayBeText } from "./numbers.ts";
import type { LuaScript, Report } from "./script.ts";

/**
 * The parameters of each function, in each form that is allowed. `...` repeats the one before it.
 * A `number` may not be a text, which gopher-lua refuses. Other words than `any` and `pattern` are literals.
 */
const FUNCTIONS: Readonly<Record<string, readonly string[]>> = {
  "cjson.decode": ["any"],
  "cjson.encode": ["any"],
  // Another level puts the script's name before the message, and servers name scripts differently.
  error: ["any 0"],
  ipairs: ["any"],
  "math.abs": ["number"],
  "math.ceil": ["number"],
  "math.floor": ["number"],
  "math.max": ["number ..."],
  "math.min": ["number ..."],
  next: ["any"],
  pairs: ["any"],
  pcall: ["any ..."],
  "redis.call": ["any ..."],
  "redis.pcall": ["any ..."],
  select: ["number any"],
  // Without a position, gopher-lua returns every byte, and a long text overflows its stack.
  "string.byte": ["any number", "any 1 1024"],
  "string.char": ["number"],
  "string.find": ["any pattern", "any pattern number", "any any number true"],
  "string.format": ["any ..."],
  "string.gmatch": ["any pattern"],
  "string.gsub": ["any pattern any"],
  "string.lower": ["any"],
  "string.match": ["any pattern", "any pattern number"],
  "string.sub": ["any number", "any number number"],
  "string.upper": ["any"],
  // gopher-lua puts each item and each separator on its stack, so the caller has to limit the range.
  "table.concat": ["any any number number"],
  "table.insert": ["any any", "any number any"],
  "table.remove": ["any", "any number"],
  "table.sort": ["any", "any any"],
  tonumber: ["any"],
  tostring: ["any"],
  type: ["any"],
  unpack: ["any", "any number", "any number number"],
};

const VALUES = ["KEYS", "ARGV", "math.huge"];

const ESCAPE = String.raw`%[acdlpsuwxACDLPSUWX\W]`;
/** In a set, a range has two plain ends, and any other `-` comes last. */
const SET = String.raw`\[\^?(?:[^%\]-]-[^%\]-]|${ESCAPE}|[^%\]-])+-?\]`;
/** No `%b`, `%f` or `%1`. gopher-lua reads `%f` as a letter. */
const PATTERN = new RegExp(`^(?:${ESCAPE}|${SET}|[^%[])+$`);
/** A repetition of any byte, or of all but a line's end, could run along a body or a saved text. */
const UNBOUNDED = /(?:(?<!%)\.|\[\^(?:\\t)?\\n\])[*+-]/;
/** gopher-lua hands a format to Go, whose other verbs and flags differ from C's. `characters_in` tests its widths. */
const VERB = /%(?:%|s|2s|999999s|(?:0\d+)?(?:d|x|\.\d+f))/g;

export function checkLibrary(script: LuaScript, node: Node, report: Report): void {
  const name = script.globalName(node);
  const parent = script.parentOf(node);
  const isWholeName = name !== undefined && parent?.type !== "MemberExpression";
  if (isWholeName && !Object.hasOwn(FUNCTIONS, name) && !VALUES.includes(name)) {
    report(node, `Undefined name ${name}`);
  }
  const callee = script.libraryCall(node) ?? "";
  if (node.type === "CallExpression" && Object.hasOwn(FUNCTIONS, callee))
    checkCall(script, node, callee, report);
}

function checkCall(script: LuaScript, call: CallExpression, name: string, report: Report): void {
  const forms = FUNCTIONS[name] ?? [];
  const args = call.arguments;
  const parameters = forms.map((form) => parametersOf(form, args)).find((list) => list !== undefined);
  if (parameters === undefined) {
    report(call, `Call ${name} with (${forms.join(") or (")})`);
    return;
  }
  for (const [at, arg] of args.entries()) {
    if (parameters[at] === "number" && mayBeText(script, arg)) report(call, "Use tonumber");
    if (parameters[at] === "pattern") checkPattern(script, arg, name, report);
  }
  if (name === "string.format") checkFormat(script, call, report);
  // Without a match, gopher-lua returns no value instead of nil, so the argument would be missing.
  const last = args.at(-1) as Node;
  if (script.libraryCall(last) === "string.match" && !script.isInParentheses(last)) {
    report(call, "Put string.match in parentheses");
  }
}

/** Returns the parameter for each argument, or undefined if the arguments do not fit this form. */
function parametersOf(form: string, args: readonly Node[]): string[] | undefined {
  const [first = "", second] = form.split(" ");
  const list = second === "..." ? [first, ...args.slice(1).map(() => first)] : form.split(" ");
  const fits = (arg: Node, at: number) =>
    /^(?:any|number|pattern)$/.test(list[at] ?? "") || ("raw" in arg && arg.raw === list[at]);
  return list.length === args.length && args.every(fits) ? list : undefined;
}

function checkPattern(script: LuaScript, arg: Node, name: string, report: Report): void {
  for (const { node } of script.originsOf(arg)) {
    if (node.type === "NilLiteral") continue;
    const pattern = node.type === "StringLiteral" ? node.raw.slice(1, -1) : "";
    // In string.gmatch, only gopher-lua takes `^` for an anchor.
    const isAllowed = PATTERN.test(pattern) && !(name === "string.gmatch" && pattern.startsWith("^"));
    if (!isAllowed) report(arg, "Use a plain, literal pattern");
    if (UNBOUNDED.test(pattern)) report(arg, "Unbounded pattern");
  }
}

function checkFormat(script: LuaScript, call: CallExpression, report: Report): void {
  const [format, ...args] = call.arguments;
  const text = format?.type === "StringLiteral" ? format.raw : "%";
  const verbs = (text.match(VERB) ?? []).filter((verb) => verb !== "%%");
  if (text.replace(VERB, "").includes("%") || verbs.length !== args.length)
    report(call, "Use a plain format");
  // Go would print its complaint into the result.
  if (args.some((arg, at) => !verbs[at]?.endsWith("s") && mayBeText(script, arg)))
    report(call, "Use tonumber");
}
