/**
 * Finds the values that `JSON.stringify` changes beyond recognition, without an error.
 *
 * @module
 */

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

/**
 * Returns a warning if JSON has emptied a part of a body.
 *
 * @throws {TypeError} if the body has bytes in it.
 */
export function checkJsonBody(body: unknown, json: string): string | undefined {
  const { bytes, other } = lossesOf(body, json);
  if (bytes !== undefined)
    throw new TypeError(
      `The body has an instance of ${bytes}, but JSON cannot hold bytes. Write them as base64, or use the codec "bytes"`,
    );
  return other && `A body has an instance of ${other}, which arrives as a plain object. Use plain data`;
}
