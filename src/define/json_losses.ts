/**
 * Finds the values that `JSON.stringify` changes beyond recognition, without an error.
 *
 * @module
 */
import { shownPath } from "./json.ts";

/** The class names of the first such values. */
export interface JsonLosses {
  /** Binary data that became `{}` or an object of numbers. */
  bytes?: string | undefined;
  /** An object that became `{}`, such as a `Map`, or a `Buffer`, which became a list of numbers. */
  other?: string | undefined;
}

/** The JSON of every such value contains one of these. */
const TRACES = /\{(?:\}|"0":|"type":"Buffer")/;

/** Returns the name of a built-in class, or "Object". */
export function builtInClassOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}

export function isBytes(value: unknown): value is ArrayBufferLike | ArrayBufferView | Blob {
  if (typeof value !== "object") return false;
  return ArrayBuffer.isView(value) || value instanceof Blob || builtInClassOf(value).endsWith("ArrayBuffer");
}

/** True for an object of a built-in class whose content JSON does not see. */
export function isEmptied(value: unknown): boolean {
  if (typeof value !== "object" || value === null || Array.isArray(value)) return false;
  if (builtInClassOf(value) === "Object" || Object.values(value).some((part) => typeof part === "object"))
    return false;
  return JSON.stringify(value) === "{}";
}

/** @param json the value as JSON. Most texts show that nothing was lost, so the value is not read again. */
export function lossesOf(value: unknown, json: string): JsonLosses {
  const losses: JsonLosses = {};
  if (!TRACES.test(json)) return losses;
  JSON.stringify(value, function (this: Record<string, unknown>, name: string, part: unknown) {
    if (isBytes(part)) losses.bytes ??= builtInClassOf(part);
    else if (isBytes(this[name])) losses.other ??= "Buffer";
    else if (isEmptied(part)) losses.other ??= builtInClassOf(part);
    else return part;
    return undefined;
  });
  return losses;
}

/** A part of a value that JSON would empty, leave out or turn into `null`. Holds nothing of its content. */
export class JsonLossError extends TypeError {
  /** Empty for the whole value. */
  readonly path: string;

  constructor(what: string, { kind, cure, keys }: Loss) {
    const path = shownPath(keys);
    super(`${what} ${path ? `has ${kind} at ${path}` : `is ${kind}`}, which JSON cannot hold. ${cure}`);
    this.path = path;
  }
}

interface Loss {
  readonly kind: string;
  readonly cure: string;
  readonly keys: (string | number)[];
}

/**
 * Returns the error for the first part that JSON would lose. The value must have no cycle, so write it as
 * JSON first.
 *
 * @param what begins the error's message, such as `The body`.
 */
export function jsonLossIn(what: string, value: unknown): JsonLossError | undefined {
  const loss = firstLoss(value, "");
  return loss && new JsonLossError(what, loss);
}

function firstLoss(given: unknown, name: string | number): Loss | undefined {
  if (typeof given === "number")
    return Number.isFinite(given) ? undefined : lossOf("NaN or Infinity", "Use a finite number, or null");
  if (typeof given === "function" || typeof given === "symbol") return lossOf(`a ${typeof given}`);
  if (typeof given !== "object" || given === null) return undefined;
  const isPlain = Array.isArray(given) || Object.getPrototypeOf(given) === Object.prototype;
  if (!isPlain && isBytes(given))
    return lossOf(instanceName(given), 'Write bytes as base64, or use the codec "bytes"');
  if (given instanceof Date)
    return Number.isNaN(given.getTime()) ? lossOf("an invalid Date", "Use a valid one, or null") : undefined;
  const { toJSON } = given as Record<string, unknown>;
  if (typeof toJSON !== "function")
    return (isPlain ? undefined : lossOfInstance(given)) ?? lossInParts(given);
  const part: unknown = toJSON.call(given, String(name));
  // JSON does not call `toJSON` a second time.
  return Object(part).toJSON ? lossInParts({ ...(part as object), toJSON: null }) : firstLoss(part, name);
}

function lossInParts(holder: object): Loss | undefined {
  for (const key of Array.isArray(holder) ? holder.keys() : Object.keys(holder)) {
    const loss = firstLoss((holder as Record<string, unknown>)[key], key);
    loss?.keys.unshift(key);
    if (loss !== undefined) return loss;
  }
  return undefined;
}

/** An instance arrives as its fields. It is refused if its content is elsewhere. */
function lossOfInstance(value: object): Loss | undefined {
  if (value instanceof Number || value instanceof String || value instanceof Boolean)
    return firstLoss(value.valueOf(), "");
  if ("then" in value && typeof value.then === "function") return lossOf("a promise", "Await it");
  if (value instanceof Error) return lossOf(instanceName(value), "Use its message");
  if (value instanceof Map || value instanceof Set) return lossOf(instanceName(value), "Use a list");
  const isHidden = Object.keys(value).length === 0 && (builtInClassOf(value) !== "Object" || isSealed(value));
  return isHidden ? lossOf(instanceName(value)) : undefined;
}

/** True for an instance that has methods or getters, but no field that JSON sees. */
export function isSealed(value: object): boolean {
  const prototype = Object.keys(value).length === 0 && Object.getPrototypeOf(value);
  return Boolean(prototype && Object.getPrototypeOf(prototype)) && Reflect.ownKeys(prototype).length > 1;
}

function instanceName(value: object): string {
  return `an instance of ${value.constructor?.name || builtInClassOf(value)}`;
}

function lossOf(kind: string, cure = "Use plain data"): Loss {
  return { kind, cure, keys: [] };
}
