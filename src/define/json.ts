/**
 * Writes users' values as JSON, within limits on nesting and on repeats. JSON repeats a shared part for each
 * path to it, so a small value could take hours to write.
 *
 * @module
 */

/**
 * The most arrays and objects that a new body may have inside each other. Runtimes and schemas run out of
 * stack at different depths, so one producer could enqueue a body that another worker cannot check.
 */
export const MAX_LEVELS = 1_000;
/** The most characters that repeats may add. Only a body can be longer and still be stored. */
export const MAX_REPEATED: number = 1024 * 1024;
export const MAX_REPEATED_IN_BODY: number = 16 * MAX_REPEATED;
// Small values need no map of their parts. So repeats are noticed only among parts of this many characters,
// among texts only after this many characters, and cycles only from this level on.
const LONG_PART = 200;
const UNNOTED_TEXTS = 10_000;
const DEEP_PART = 8;

export const TOO_DEEP: string = `The body is nested more than ${MAX_LEVELS} levels deep. Flatten it`;

type Holder = Record<string, unknown>;
type Replacer = (this: Holder, name: string, part: unknown) => unknown;

class NotJsonError extends TypeError {}

/**
 * Does what `JSON.stringify` does, but throws at once if shared parts would make the text too long.
 *
 * @param replacer is called more than once for a part, as are getters and `toJSON`.
 */
export function boundedJson(
  value: unknown,
  replacer?: Replacer,
  maxRepeated: number = MAX_REPEATED,
): string | undefined {
  new Measurement(maxRepeated, replacer).lengthOf({ "": value }, "", 0);
  return JSON.stringify(value, replacer);
}

/**
 * Like {@linkcode boundedJson}, with an error for users.
 *
 * @param what begins the error's message, such as `The body`.
 */
export function jsonOf(what: string, value: unknown, maxRepeated?: number): string | undefined {
  try {
    return boundedJson(value, undefined, maxRepeated);
  } catch (error) {
    throw new TypeError(`${what} cannot be written as JSON: ${whyNotJson(error)}. Use plain data`);
  }
}

/** Returns why {@linkcode boundedJson} threw. Any message that is not Eddy's own can quote the value. */
export function whyNotJson(error: unknown): string {
  if (isStackOverflow(error)) return `it is nested more than ${MAX_LEVELS} levels deep`;
  // A workflow's copy of an instance throws the second kind.
  const isOwn = error instanceof NotJsonError || (error as Error | undefined)?.name === "InvalidOptionError";
  return isOwn ? (error as Error).message : "a getter or a toJSON method has thrown";
}

export function isStackOverflow(error: unknown): boolean {
  return error instanceof RangeError && error.message.includes("call stack");
}

/** Follows a value as `JSON.stringify` would, but enters each long part only once. */
class Measurement {
  readonly #maxRepeated: number;
  readonly #replacer: Replacer | undefined;
  /** The lengths of long parts. A deep part that is still being measured has -1. */
  #lengths: Map<unknown, number> | undefined;
  #repeated = 0;
  #longTexts = 0;

  constructor(maxRepeated: number, replacer: Replacer | undefined) {
    this.#maxRepeated = maxRepeated;
    this.#replacer = replacer;
  }

  /** Returns a lower bound for the length of a field's JSON. */
  lengthOf(holder: Holder, name: string | number, level: number): number {
    const given = holder[name];
    if (typeof given === "string") return this.#lengthOfText(given);
    if ((typeof given !== "object" && typeof given !== "bigint") || given === null) return 1;
    const known = this.#lengths?.get(given);
    if (known === -1) throw new NotJsonError("it has a cycle");
    if (known !== undefined) return this.#repeat(known);
    const { toJSON } = given as Holder;
    let part: unknown =
      typeof toJSON === "function" && !(given instanceof Date) ? toJSON.call(given, String(name)) : given;
    if (this.#replacer) part = this.#replacer.call(holder, String(name), part);
    if (typeof part === "bigint") throw new NotJsonError("it has a BigInt");
    if (typeof part === "string") return this.#lengthOfText(part);
    if (typeof part !== "object" || part === null) return 1;
    if (level >= DEEP_PART) this.#note(given, -1);
    let length = 2;
    if (Array.isArray(part)) {
      // A hole takes no memory, but is written as null.
      if (part.length > LONG_PART && part.includes(undefined))
        this.#repeat(5 * (part.length - Object.keys(part).length));
      for (let at = 0; at < part.length; at += 1) length += 1 + this.lengthOf(part as never, at, level + 1);
    } else if (ArrayBuffer.isView(part)) length += part.byteLength;
    else
      for (const key of Object.keys(part))
        length += 2 + this.#lengthOfText(key) + this.lengthOf(part as Holder, key, level + 1);
    if (length >= LONG_PART && level > 0) this.#note(given, length);
    else if (level >= DEEP_PART) this.#lengths?.delete(given);
    return length;
  }

  #lengthOfText(text: string): number {
    if (text.length < LONG_PART) return text.length;
    this.#longTexts += text.length;
    if (this.#longTexts < UNNOTED_TEXTS) return text.length;
    if (this.#lengths?.has(text)) return this.#repeat(text.length);
    this.#note(text, text.length);
    return text.length;
  }

  #note(part: unknown, length: number): void {
    this.#lengths ??= new Map();
    this.#lengths.set(part, length);
  }

  #repeat(length: number): number {
    this.#repeated += length;
    if (this.#repeated <= this.#maxRepeated) return length;
    throw new NotJsonError(`repeating its shared parts would add over ${this.#maxRepeated} characters`);
  }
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
