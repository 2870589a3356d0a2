/**
 * The values of a workflow as JSON. A value that JSON keeps exactly is stored as it is. Any other is stored in
 * devalue's form, as the only field of an object. That form has each shared part only once.
 *
 * @module
 */
import { DevalueError, type StringifyOperations, stringify, unflatten } from "devalue";
import { InvalidOptionError, TooLargeError } from "../errors.ts";
import { byteLength } from "./body.ts";
import { boundedJson, isStackOverflow, TOO_DEEP } from "./json.ts";
import { tooLong } from "./json_refusals.ts";
import { type JsonRules, TooLongError } from "./json_size.ts";
import { reducers, revivers } from "./value_copies.ts";
import { areEntriesTooDeep, ValueSize } from "./value_size.ts";

/** In a value that is only shown, the parts that were not stored are absent and do not throw. */
export type ValueUse = "used" | "shown";

const TAG = "eddy:value";
const MAX_VALUE_BYTES = 1024 * 1024;
/** The bytes that quotes or a tag may add to the largest value. */
const WRAPPING_BYTES = 100;
export const NESTED_TOO_DEEPLY = "[nested too deeply]";

const storedLengths: WeakMap<object, number> = new WeakMap();

/**
 * Returns a value as JSON.
 *
 * @param what begins the error's message, such as `The value of step "charge"`.
 * @param source begins the error for the use of a part that was not stored.
 * @throws {InvalidOptionError} for a function, a symbol, promises that nobody has awaited, or deep nesting.
 * @throws {TooLargeError} if it has over 1 MiB.
 */
export function encodeValue(
  value: unknown,
  what: string,
  mostBytes: number = MAX_VALUE_BYTES,
  source: string = what,
): string {
  const tooLarge = (bytes: number | string): TooLargeError =>
    new TooLargeError(
      `${what} has ${bytes} bytes, and ${mostBytes} are allowed. Store the data elsewhere and return a reference to it`,
    );
  const most = mostBytes + WRAPPING_BYTES;
  const { json, binaryBytes } = encodeWithin(most, value, what, source, (size) =>
    tooLarge(`at least ${size}`),
  );
  // Bytes are stored in base 64.
  const bytes = json.length * 3 < MAX_VALUE_BYTES ? 0 : byteLength(json) - Math.floor(binaryBytes / 3);
  if (bytes <= most) return json;
  throw tooLarge(bytes);
}

/** Like {@linkcode encodeValue}, for a signal or a message, whose limit is in characters of its stored form. */
export function encodeSentValue(value: unknown, what: string, maxLength: number, source: string): string {
  const tooLarge = (length: number): TooLargeError => tooLong(what, length, maxLength);
  const { json } = encodeWithin(maxLength, value, what, source, tooLarge);
  if (json.length > maxLength) throw tooLarge(json.length);
  return json;
}

/** Stops as soon as the value is known to be larger than `most`. The JSON that it returns can still be. */
function encodeWithin(
  most: number,
  value: unknown,
  what: string,
  source: string,
  tooLarge: (size: number) => TooLargeError,
): { readonly json: string; readonly binaryBytes: number } {
  let binaryBytes = 0;
  const json = exactJson(value, { maxLength: most });
  if (json !== undefined) return { json, binaryBytes };
  const size = new ValueSize(most);
  const { Instance, Copy } = reducers(source);
  // The first reducer that returns something takes the part. A registered class may store little of itself.
  const custom = {
    view: (part: unknown): void => size.assertRoom(ArrayBuffer.isView(part) ? part.byteLength : 0),
    Instance,
    count(part: unknown): void {
      if (part instanceof ArrayBuffer) binaryBytes += part.byteLength;
      size.add(part);
    },
    Copy,
  };
  try {
    if (typeof value === "function") throw new TypeError("it is a function");
    const entries = entriesOf(value, custom);
    if (hasPromise(value)) throw new TypeError("it has a promise that was not awaited");
    if (!areEntriesTooDeep(entries)) return { json: tagged(entries), binaryBytes };
  } catch (error) {
    if (error instanceof TooLongError) throw tooLarge(error.length);
    if (!isStackOverflow(error)) {
      const why = error instanceof DevalueError ? whyRefused(error) : (error as Error).message;
      throw new InvalidOptionError(
        `${what} cannot be stored: ${why}. Use plain objects, arrays, Date, BigInt, Map, Set and Uint8Array`,
      );
    }
  }
  throw new InvalidOptionError(`${what} cannot be stored: it ${TOO_DEEP}. Flatten it`);
}

/** Returns a value of any size and depth as JSON, or undefined if it would not come back whole. */
export function encodeExactly(value: unknown): string | undefined {
  try {
    return (
      exactJson(value, { maxLength: Infinity, mayBeDeep: true }) ??
      tagged(entriesOf(value, reducers(undefined)))
    );
  } catch {
    return undefined;
  }
}

/**
 * The reverse of {@linkcode encodeValue}. Any other JSON is returned as it is parsed.
 */
export function decodeValue(json: string, use: ValueUse = "used"): unknown {
  let value = JSON.parse(json);
  try {
    if (json.startsWith(`{"${TAG}":`)) value = unflatten(value[TAG], revivers(use === "shown"));
  } catch (error) {
    // Other errors are ignored: a plain job's result or a signal may just have a field named like the tag.
    if (isStackOverflow(error) && use === "shown") return NESTED_TOO_DEEPLY;
    if (isStackOverflow(error))
      throw new InvalidOptionError("A stored value cannot be read: it is nested too deeply for this runtime");
  }
  if (Object(value) === value) storedLengths.set(value, json.length);
  return value;
}

/** Returns the length of the JSON that {@linkcode decodeValue} has made a value of, or 0. */
export function storedLengthOf(value: unknown): number {
  return storedLengths.get(value as object) ?? 0;
}

/** Returns a value in devalue's form. */
function entriesOf(value: unknown, custom: Record<string, (part: unknown) => unknown>): unknown {
  return JSON.parse(stringify(value, custom, { operations: { viewInfo, isThenable: () => false } }));
}

function tagged(entries: unknown): string {
  return JSON.stringify({ [TAG]: entries });
}

/** Returns undefined if JSON would change the value, or break a rule. */
function exactJson(value: unknown, rules: JsonRules & { readonly maxLength: number }): string | undefined {
  try {
    return isJson(value, new Map(), new ValueSize(rules.maxLength)) ? boundedJson(value, rules) : undefined;
  } catch {
    return undefined;
  }
}

/** @param seen has the objects that were reached. Those that are still being checked have false. */
function isJson(part: unknown, seen: Map<object, boolean>, size: ValueSize): boolean {
  if (typeof part === "number") return Number.isFinite(part) && !Object.is(part, -0);
  if (typeof part !== "object" || part === null)
    return part === null || typeof part === "string" || typeof part === "boolean";
  if (seen.has(part)) return seen.get(part) as boolean;
  const isArray = Array.isArray(part);
  if (Object.getPrototypeOf(part) !== (isArray ? Array : Object).prototype) return false;
  size.add(part);
  const names = Object.keys(part);
  if (isArray && (names.length !== part.length || part.includes(undefined))) return false;
  if (
    Object.getOwnPropertyNames(part).length !== names.length + Number(isArray) ||
    Object.getOwnPropertySymbols(part).length > 0
  )
    return false;
  seen.set(part, false);
  const isExact = isArray
    ? part.every((one) => isJson(one, seen, size))
    : names.every(
        (name) => !name.startsWith("eddy:") && isJson((part as Record<string, unknown>)[name], seen, size),
      );
  seen.set(part, isExact);
  return isExact;
}

/** True for a promise, and for a plain array or object of them, such as `items.map(async …)` returns. */
function hasPromise(value: unknown): boolean {
  const isPlain = [Array.prototype, Object.prototype].includes(Object.getPrototypeOf(value ?? 0));
  const parts = isPlain ? Object.values(value as object) : [];
  return [value, ...parts].some((part) => typeof part?.then === "function");
}

/** Describes a copy of a view, so that the rest of its buffer is not stored. */
function viewInfo(view: Uint8Array): ReturnType<StringifyOperations["viewInfo"]> {
  const { byteOffset, byteLength, length } = view;
  const buffer = view.buffer.slice(byteOffset, byteOffset + byteLength);
  return { buffer, byteOffset: 0, byteLength, length, bufferByteLength: byteLength };
}

function whyRefused({ value, path }: DevalueError): string {
  const what = typeof value === "object" ? `an instance of ${value?.constructor?.name}` : `a ${typeof value}`;
  // An unusual path is left out, because its keys may be a user's data.
  return `it has ${what}${/^[\w.[\]]{1,80}$/.test(path) ? ` at ${path}` : ""}`;
}
