/**
 * The result of a step: its type, and how it is saved.
 *
 * @module
 */

import { restoreBytes, saveBytes } from "../compat/job_step/steps/saved_bytes.ts";
import { PermanentError } from "../errors.ts";
import { builtInClassOf, isBytes, isEmptied } from "./json_losses.ts";

type Plain =
  | string
  | number
  | boolean
  | null
  | readonly Plain[]
  | { readonly [name: string]: Plain | undefined };
type Omitted = undefined | symbol | ((...args: never) => unknown);
/** Objects whose content JSON does not see. */
type Opaque = Response | Request | RegExp | Promise<unknown>;
type Bytes = ArrayBuffer | ArrayBufferView | Blob;

/**
 * The type of a value after `job.step` has saved it. As in JSON, a `Date` becomes a string, `undefined`
 * becomes `null`, and methods are left out. Maps, sets and bytes stay what they are.
 */
export type StepResult<T> = unknown extends T
  ? T
  : T extends Omitted
    ? null
    : // biome-ignore lint/suspicious/noConfusingVoidType: a step without a result keeps its type
      T extends Plain | void
      ? T
      : T extends bigint
        ? never
        : T extends { toJSON(): infer Json }
          ? T extends Bytes
            ? T & Json
            : Json
          : SavedObject<T>;

type SavedObject<T> =
  T extends ReadonlyMap<infer Key, infer Value>
    ? Map<StepResult<Key>, StepResult<Value>>
    : T extends ReadonlySet<infer Item>
      ? Set<StepResult<Item>>
      : T extends Bytes
        ? T
        : T extends Opaque
          ? unknown
          : T extends readonly [unknown, ...unknown[]]
            ? { [Index in keyof T]: StepResult<T[Index]> }
            : T extends readonly (infer Item)[]
              ? StepResult<Item>[]
              : { [Name in keyof T as SavedName<Name, T[Name]>]: SavedField<T[Name]> };

type SavedName<Name, Value> = unknown extends Value
  ? Name
  : [Value] extends [(...args: never) => unknown]
    ? never
    : Exclude<Name, symbol>;

type SavedField<T> = T extends undefined ? T : T extends Omitted ? undefined : StepResult<T>;

/** Marks the values that plain JSON would lose without an error. */
const TAG = "eddy:type";

export interface EncodedResult {
  readonly json: string;
  /** True if it holds an error, a map, a set, bytes, a stream or a number that is not finite. */
  readonly isTagged: boolean;
}

/** Reported while a result is encoded. */
export interface Encoding {
  /** The contents of the result's blobs. The encoder adds those that are not read yet, without bytes. */
  readonly blobs: Map<Blob, ArrayBuffer | undefined>;
  /** The class of the first object whose content is not saved. */
  emptied?: string | undefined;
}

/** @throws {TypeError} if the value holds a BigInt or a cycle. */
export function encodeResult(result: unknown, encoding: Encoding): EncodedResult {
  // Each collection has one stand-in, so that `JSON.stringify` notices a cycle.
  const standIns = new Map<unknown, unknown>();
  const json = JSON.stringify(result, function (this: Record<string, unknown>, name: string, part: unknown) {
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
