/**
 * Measures a value before it is written as JSON. Writing a large one can exhaust the heap. And JSON repeats a
 * shared part for each path to it, so even a small value could take hours to write.
 *
 * @module
 */

/**
 * The most arrays and objects that a new value may have inside each other. Runtimes and schemas run out of
 * stack at different depths, so one process could store a value that another cannot read.
 */
export const MAX_LEVELS = 1_000;
/** The limit of a body on any broker. A body is encoded before its own broker's limit is known. */
export const MAX_BODY_LENGTH: number = 16 * 1024 * 1024;
/** The most characters that repeats may add. Only a body can be longer and still be stored. */
export const MAX_REPEATED: number = 1024 * 1024;
/** The most characters of the fields of a log line. */
export const MAX_LOGGED_LENGTH: number = 1024 * 1024;
// Small values need no map of their parts. So repeats are noticed only among parts of this many characters,
// among texts only after this many characters, and cycles only from this level on.
const LONG_PART = 200;
const UNNOTED_TEXTS = 10_000;
const DEEP_PART = 8;
/** A number can have about this many times the length of `0,`. */
const LONGEST_NUMBER = 12;

type Holder = Record<string, unknown>;

export interface JsonRules {
  /** In characters. Default: {@linkcode MAX_BODY_LENGTH}. */
  readonly maxLength?: number;
  /** Default: {@linkcode MAX_REPEATED}. */
  readonly maxRepeated?: number;
  /** True for a value that is stored already, or whose nesting the receiver checks. */
  readonly mayBeDeep?: boolean;
  /** Is called more than once for a part, as are getters and `toJSON`. */
  readonly replacer?: (this: Holder, name: string, part: unknown) => unknown;
}

export class NotJsonError extends TypeError {}
export class TooDeepError extends TypeError {}

/** A value's JSON would have at least `length` characters, which is too many. */
export class TooLongError extends RangeError {
  readonly length: number;
  readonly maxLength: number;

  constructor(length: number, maxLength: number) {
    super("The value is too long");
    this.length = length;
    this.maxLength = maxLength;
  }
}

/** Throws one of the errors above as soon as the value breaks a rule. Returns false if it has no JSON. */
export function measureJson(value: unknown, rules: JsonRules): boolean {
  return new Measurement(rules).add({ "": value }, "", 0);
}

/** Follows a value as `JSON.stringify` would, but enters each long part only once, and stops at a limit. */
class Measurement {
  readonly #rules: JsonRules;
  readonly #maxLength: number;
  /** The lengths of long parts. A deep part that is still being measured has -1. */
  #lengths: Map<unknown, number> | undefined;
  /** A lower bound for the JSON so far, without its repeats. */
  #length = 0;
  #repeated = 0;
  #longTexts = 0;

  constructor(rules: JsonRules) {
    this.#rules = rules;
    this.#maxLength = rules.maxLength ?? MAX_BODY_LENGTH;
  }

  /** Adds a field's value. Returns false if JSON leaves the field out. */
  add(holder: Holder, name: string | number, level: number): boolean {
    const given = holder[name];
    if ((typeof given !== "object" && typeof given !== "bigint") || given === null)
      return this.#addPrimitive(given);
    const known = this.#lengths?.get(given);
    if (known === -1) throw new NotJsonError("it has a cycle");
    if (known !== undefined) return this.#repeat(known);
    const { toJSON } = given as Holder;
    // A Buffer's `toJSON` copies each byte into a list. Other views have fields such as `"0":0,`.
    if (ArrayBuffer.isView(given)) return this.#grow(((given as Uint8Array).length ?? 1) * (toJSON ? 1 : 6));
    if (given instanceof Date && toJSON === Date.prototype.toJSON)
      return this.#grow(Number.isNaN(given.getTime()) ? 4 : 26);
    let part: unknown = typeof toJSON === "function" ? toJSON.call(given, String(name)) : given;
    if (this.#rules.replacer) part = this.#rules.replacer.call(holder, String(name), part);
    if (typeof part === "bigint") throw new NotJsonError("it has a BigInt");
    if (typeof part !== "object" || part === null) return this.#addPrimitive(part);
    if (part instanceof String) return this.#addText(String(part));
    if (level >= MAX_LEVELS && !this.#rules.mayBeDeep) throw new TooDeepError();
    if (level >= DEEP_PART) this.#note(given, -1);
    const before = this.#length + this.#repeated;
    if (Array.isArray(part)) this.#addElements(part, level + 1);
    else this.#addFields(part as Holder, level + 1);
    const length = this.#length + this.#repeated - before;
    if (length >= LONG_PART && level > 0) this.#note(given, length);
    else if (level >= DEEP_PART) this.#lengths?.delete(given);
    return true;
  }

  #addElements(list: unknown[], level: number): void {
    this.#grow(list.length === 0 ? 2 : 1);
    for (let at = 0; at < list.length; at += 1) {
      if (this.add(list as never, at, level)) this.#grow(1);
      else if (at in list) this.#grow("null,".length);
      // A hole takes no memory, but is written as null.
      else this.#repeat("null,".length);
    }
  }

  #addFields(fields: Holder, level: number): void {
    this.#grow(2);
    for (const key of Object.keys(fields)) {
      if (!this.add(fields, key, level)) continue;
      this.#addText(key);
      this.#grow(1);
    }
  }

  #addPrimitive(part: unknown): boolean {
    if (typeof part === "string") return this.#addText(part);
    if (typeof part === "boolean" || part === null) return this.#grow(4);
    if (typeof part !== "number") return false;
    // Finding a number's length takes as long as writing it, so only a value that may be too long pays that.
    const matters = this.#length * LONGEST_NUMBER > this.#maxLength && Number.isFinite(part);
    return this.#grow(matters ? String(part).length : 1);
  }

  #addText(text: string): true {
    const length = text.length + 2;
    if (length < LONG_PART || length > this.#maxLength) return this.#grow(length);
    this.#longTexts += length;
    if (this.#longTexts < UNNOTED_TEXTS) return this.#grow(length);
    if (this.#lengths?.has(text)) return this.#repeat(length);
    this.#note(text, length);
    return this.#grow(length);
  }

  #note(part: unknown, length: number): void {
    this.#lengths ??= new Map();
    this.#lengths.set(part, length);
  }

  #grow(length: number): true {
    this.#length += length;
    if (this.#length <= this.#maxLength) return true;
    throw new TooLongError(this.#length, this.#maxLength);
  }

  #repeat(length: number): true {
    const { maxRepeated = MAX_REPEATED } = this.#rules;
    this.#repeated += length;
    if (this.#repeated <= maxRepeated) return true;
    throw new NotJsonError(`repeating its shared parts would add over ${maxRepeated} characters`);
  }
}
