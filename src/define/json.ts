/**
 * Writes users' values as JSON, within limits on length, nesting and repeats.
 *
 * @module
 */
import {
  type JsonRules,
  MAX_BODY_LENGTH,
  MAX_LEVELS,
  measureJson,
  NotJsonError,
  TooDeepError,
  TooLongError,
} from "./json_size.ts";

export const TOO_DEEP: string = `is nested more than ${MAX_LEVELS} levels deep`;

/** Does what `JSON.stringify` does, but throws as soon as the value breaks a rule. */
export function boundedJson(value: unknown, rules: JsonRules): string | undefined {
  measureJson(value, rules);
  return writeMeasured(value, rules);
}

/**
 * Writes a value that was measured, and checks the text again. Otherwise a text that is too long or too deep
 * could pass: a measurement is a lower bound, and enters a shared part only once.
 */
export function writeMeasured(value: unknown, rules: JsonRules): string | undefined {
  const { maxLength = MAX_BODY_LENGTH, mayBeDeep, replacer } = rules;
  const json: string | undefined = JSON.stringify(value, replacer);
  if (json === undefined) return json;
  if (json.length > maxLength) throw new TooLongError(json.length, maxLength);
  if (!mayBeDeep && isTextTooDeep(json)) throw new TooDeepError();
  return json;
}

/** Returns the error for users when {@linkcode boundedJson} threw, unless the value is too long. */
export function notJson(what: string, error: unknown): TypeError {
  if (isTooDeep(error)) return tooDeep(what);
  return new TypeError(`${what} cannot be written as JSON: ${whyNotJson(error)}. Use plain data`);
}

export function tooDeep(what: string): TypeError {
  return new TypeError(`${what} ${TOO_DEEP}. Flatten it`);
}

/** Returns why {@linkcode boundedJson} threw. Any message that is not Eddy's own can quote the value. */
export function whyNotJson(error: unknown): string {
  if (isTooDeep(error)) return `it ${TOO_DEEP}`;
  // A workflow's copy of an instance throws an `InvalidOptionError`, whose message is Eddy's own too.
  const isOwn = error instanceof NotJsonError || (error as Error | undefined)?.name === "InvalidOptionError";
  return isOwn ? (error as Error).message : "a getter or a toJSON method has thrown";
}

function isTooDeep(error: unknown): boolean {
  return error instanceof TooDeepError || isStackOverflow(error);
}

export function isStackOverflow(error: unknown): boolean {
  return error instanceof RangeError && error.message.includes("call stack");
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
export function isValueTooDeep(value: unknown, levelsLeft: number): boolean {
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

/** The longest path that is shown, in characters. */
const MAX_PATH_LENGTH = 80;
/** Keys that a program's author would write. Other keys may be the sender's data, as those of a map are. */
const PLAIN_KEY = /^(?:[A-Za-z_$][A-Za-z0-9_$]{0,39}|[0-9]{1,40})$/;

/**
 * Returns a path in a value, such as `lines.3.price`. Keys that could be data are shown as `[…]`. Empty for
 * the whole value.
 */
export function shownPath(
  parts: readonly unknown[],
  keyOf: (part: unknown) => unknown = (part) => part,
): string {
  // No more parts than the longest path could show.
  const path = parts
    .slice(0, MAX_PATH_LENGTH)
    .map((part) => {
      const key = keyOf(part);
      const text = typeof key === "string" || typeof key === "number" ? String(key) : "";
      return PLAIN_KEY.test(text) ? text : "[…]";
    })
    .join(".");
  return path.length > MAX_PATH_LENGTH ? `${path.slice(0, MAX_PATH_LENGTH - 1)}…` : path;
}
