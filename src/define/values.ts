/**
 * The values of a workflow as JSON. A value that JSON keeps exactly is stored as it is. Any other is stored in
 * devalue's form, as the only field of an object.
 *
 * @module
 */
import { DevalueError, type StringifyOperations, stringify, unflatten } from "devalue";
import { InvalidOptionError, TooLargeError } from "../errors.ts";
import { byteLength } from "./body.ts";
import { builtInClassOf } from "./json_losses.ts";

const TAG = "eddy:value";
const MOST_VALUE_BYTES = 1024 * 1024;
/** The bytes that quotes or a tag may add to the largest value. */
const WRAPPING_BYTES = 100;

/**
 * Returns a value as JSON.
 *
 * @param what begins the error's message, such as `The value of step "charge"`.
 * @throws {InvalidOptionError} if the value would not come back as it is.
 * @throws {TooLargeError} if it has over 1 MiB.
 */
export function encodeValue(value: unknown, what: string, mostBytes: number = MOST_VALUE_BYTES): string {
  let binaryBytes = 0;
  const check = (part: unknown): void => {
    if (part instanceof ArrayBuffer) binaryBytes += part.byteLength;
    if (hasFields(part)) throw new TypeError("it has an array with named fields");
    const name = subclassOf(part);
    if (name !== undefined) throw new TypeError(`it has an instance of ${name}`);
  };
  let json = exactJson(value);
  try {
    json ??= JSON.stringify({ [TAG]: JSON.parse(stringify(value, { check }, { operations: { viewInfo } })) });
  } catch (error) {
    const why = error instanceof DevalueError ? whyRefused(error) : (error as Error).message;
    throw new InvalidOptionError(
      `${what} cannot be stored: ${why}. Use plain objects, arrays, Date, BigInt, Map, Set and Uint8Array`,
    );
  }
  // Bytes are stored in base 64.
  const bytes = json.length * 3 < MOST_VALUE_BYTES ? 0 : byteLength(json) - Math.floor(binaryBytes / 3);
  if (bytes <= mostBytes + WRAPPING_BYTES) return json;
  throw new TooLargeError(
    `${what} has ${bytes} bytes, and ${mostBytes} are allowed. Store the data elsewhere and return a reference to it`,
  );
}

/** The reverse of {@linkcode encodeValue}. Any other JSON is returned as it is parsed. */
export function decodeValue(json: string): unknown {
  const parsed = JSON.parse(json);
  try {
    return json.startsWith(`{"${TAG}":`) ? unflatten(parsed[TAG]) : parsed;
  } catch {
    // A plain job's result or a signal may have a field of that name.
    return parsed;
  }
}

/** Returns a copy of any value that `JSON.stringify` can write, for people to read. */
export function shownValue(value: unknown, outer: readonly unknown[] = []): unknown {
  if (typeof value === "bigint" || value instanceof RegExp) return String(value);
  if (typeof value !== "object" || value === null || "toJSON" in value) return value;
  if (outer.includes(value)) return "[circular]";
  const shown = (part: unknown): unknown => shownValue(part, [...outer, value]);
  if (value instanceof ArrayBuffer || ArrayBuffer.isView(value)) return `[${value.byteLength} bytes]`;
  if (Symbol.iterator in value) return Array.from(value as Iterable<unknown>, shown);
  return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, shown(part)]));
}

/** Returns undefined if JSON would change the value. */
function exactJson(value: unknown): string | undefined {
  try {
    return JSON.stringify(value, function (this: Record<string, unknown>, name: string, part: unknown) {
      if (part === this[name] && isJson(part) && !name.startsWith("eddy:")) return part;
      throw new TypeError();
    });
  } catch {
    return undefined;
  }
}

function isJson(part: unknown): boolean {
  if (typeof part === "number") return Number.isFinite(part) && !Object.is(part, -0);
  if (typeof part !== "object" || part === null)
    return part === null || typeof part === "string" || typeof part === "boolean";
  const prototype = Object.getPrototypeOf(part);
  return (
    (prototype === Array.prototype && !hasFields(part)) ||
    (prototype === Object.prototype && Object.getOwnPropertySymbols(part).length === 0)
  );
}

/** True for an array like the match of a regular expression. Its named fields come last. */
function hasFields(part: unknown): boolean {
  return Array.isArray(part) && !/^\d*$/.test(Object.keys(part).at(-1) ?? "");
}

/** Describes a copy of a view, so that the rest of its buffer is not stored. */
function viewInfo(view: Uint8Array): ReturnType<StringifyOperations["viewInfo"]> {
  const { byteOffset, byteLength, length } = view;
  const buffer = view.buffer.slice(byteOffset, byteOffset + byteLength);
  return { buffer, byteOffset: 0, byteLength, length, bufferByteLength: byteLength };
}

/** Returns the class of an object that would come back as its base class, such as a `Buffer`. */
function subclassOf(part: unknown): string | undefined {
  if (typeof part !== "object" || part === null) return undefined;
  const tag = builtInClassOf(part);
  const name: unknown = Object.getPrototypeOf(part)?.constructor?.name;
  return tag === "Object" || tag.split(".").at(-1) === name ? undefined : String(name);
}

function whyRefused({ value, path }: DevalueError): string {
  const what = typeof value === "object" ? `an instance of ${value?.constructor?.name}` : `a ${typeof value}`;
  // A key of the path may be a user's data.
  return `it has ${what}${/^[\w.[\]]{1,80}$/.test(path) ? ` at ${path}` : ""}`;
}

export function encodeExactly(value: unknown): string | undefined {
  try {
    return encodeValue(value, "", Infinity);
  } catch {
    return undefined;
  }
}
