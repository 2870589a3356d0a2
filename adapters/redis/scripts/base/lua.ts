/**
 * Marks a template as Lua code. Returns it without comments, indentation and the spaces around operators, so
 * that a request has more room for jobs. A comment must have a line of its own, and a string may not contain
 * an operator between spaces. Backslashes are Lua's.
 */
export function lua(parts: TemplateStringsArray, ...values: readonly (string | number)[]): string {
  return String.raw(parts, ...values)
    .replace(/\n(?:\s|--.*)+/g, "\n")
    .replace(/ ([=~<>]?=|[+*<>]|(?<!\d )\.\.(?! \d)) /g, "$1");
}

/** Returns the code with only these of its functions visible outside. Lua allows 200 locals at a time. */
export function exposing(names: readonly string[], code: string): string {
  const exposed = new RegExp(`local (?=function (?:${names.join("|")})\\()`, "g");
  return `\nlocal ${names.join(", ")}\ndo${code.replace(exposed, "")}end\n`;
}
