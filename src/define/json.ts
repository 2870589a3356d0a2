/**
 * The limit on nesting in JSON. Runtimes and schemas run out of stack at different depths, so one producer
 * could enqueue a body that another worker cannot check.
 *
 * @module
 */

/** The most arrays and objects that a new body may have inside each other. */
const MAX_LEVELS = 1_000;

export const TOO_DEEP: string = `The body is nested more than ${MAX_LEVELS} levels deep. Flatten it`;

/** Returns why `JSON.stringify` threw. Its own message can quote the value. */
export function whyNotJson(error: unknown): string {
  const isOverflow = error instanceof RangeError && error.message.includes("call stack");
  return isOverflow ? `it is nested more than ${MAX_LEVELS} levels deep` : "it has a cycle or a BigInt";
}

/** True if a JSON text is nested too deeply. Does not parse it. */
export function isTextTooDeep(json: string): boolean {
  if (json.length <= 2 * MAX_LEVELS || count(json, "[") + count(json, "{") <= MAX_LEVELS) return false;
  let depth = 0;
  let isInString = false;
  for (let at = 0; at < json.length && depth <= MAX_LEVELS; at += 1) {
    const char = json[at];
    if (char === '"') isInString = !isInString;
    else if (isInString) at += char === "\\" ? 1 : 0;
    else if (char === "[" || char === "{") depth += 1;
    else if (char === "]" || char === "}") depth -= 1;
  }
  return depth > MAX_LEVELS;
}

/** True if a parsed value is nested too deeply. `JSON.stringify` can take long to fail on such a value. */
export function isValueTooDeep(value: unknown, levelsLeft: number = MAX_LEVELS): boolean {
  if (typeof value !== "object" || value === null) return false;
  return levelsLeft === 0 || Object.values(value).some((part) => isValueTooDeep(part, levelsLeft - 1));
}

/** Counts a character, and stops above the limit. */
function count(text: string, char: string): number {
  let found = 0;
  for (let at = text.indexOf(char); at >= 0 && found <= MAX_LEVELS; at = text.indexOf(char, at + 1))
    found += 1;
  return found;
}
