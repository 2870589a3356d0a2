/**
 * Turns the result of a step into JSON, and back.
 *
 * @module
 */
import { boundedJson } from "../../../define/json.ts";
import { builtInClassOf, isBytes, isEmptied } from "../../../define/json_losses.ts";
import { PermanentError } from "../../../errors.ts";
import type { EncodedResult } from "../../../job/running/saved_work.ts";
import { restoreBytes, saveBytes } from "./saved_bytes.ts";

/** Marks the values that plain JSON would lose without an error. */
const TAG = "eddy:type";

/** Reported while a result is encoded. */
export interface Encoding {
  /** The contents of the result's blobs. The encoder adds those that are not read yet, without bytes. */
  readonly blobs: Map<Blob, ArrayBuffer | undefined>;
  /** The class of the first object whose content is not saved. */
  emptied?: string | undefined;
}

/** @throws {TypeError} if the value holds a BigInt, a cycle or too many repeats. */
export function encodeResult(result: unknown, encoding: Encoding): EncodedResult {
  // Each collection has one stand-in, so that `JSON.stringify` notices a cycle.
  const standIns = new Map<unknown, unknown>();
  const json = boundedJson(result, function (this: Record<string, unknown>, name: string, part: unknown) {
    // The `toJSON` of a Buffer has run by now.
    const value = isBytes(this[name]) ? this[name] : part;
    const standIn = standIns.get(value) ?? tagged(value, encoding);
    if (standIn !== undefined) standIns.set(value, standIn);
    return standIn ?? value;
  });
  return { json: json ?? "null", isTagged: standIns.size > 0 };
}

function tagged(value: unknown, encoding: Encoding): object | undefined {
  if (value instanceof Error) return { ...value, name: value.name, message: value.message };
  if (value instanceof Map) return { [TAG]: "Map", value: [...value] };
  if (value instanceof Set) return { [TAG]: "Set", value: [...value] };
  if (typeof value === "number" && !Number.isFinite(value)) return { [TAG]: "Number", value: String(value) };
  if (value instanceof Blob && !encoding.blobs.has(value)) encoding.blobs.set(value, undefined);
  if (isBytes(value)) return { [TAG]: "Bytes", value: saveBytes(value, encoding.blobs) };
  if (!isEmptied(value)) return undefined;
  encoding.emptied ??= builtInClassOf(value);
  return value instanceof ReadableStream ? { [TAG]: "Stream" } : undefined;
}

/** Returns a new copy of the result. */
export function decodeResult({ json, isTagged }: EncodedResult): unknown {
  if (!isTagged) return JSON.parse(json);
  return JSON.parse(json, (_, one) => {
    if (one?.[TAG] === "Map") return new Map(one.value);
    if (one?.[TAG] === "Set") return new Set(one.value);
    if (one?.[TAG] === "Bytes") return restoreBytes(one.value);
    if (one?.[TAG] === "Stream") return new ReadableStream({ pull: refuseReading }, { highWaterMark: 0 });
    return one?.[TAG] === "Number" ? Number(one.value) : one;
  });
}

function refuseReading(): never {
  throw new PermanentError("A step cannot save a stream. Read it inside the step, and return its bytes");
}
