/**
 * The result of a step: its type, and how it is saved.
 *
 * @module
 */

type Plain =
  | string
  | number
  | boolean
  | null
  | readonly Plain[]
  | { readonly [name: string]: Plain | undefined };
type Omitted = undefined | symbol | ((...args: never) => unknown);
/** Objects whose content JSON does not see. */
type Opaque = Response | Request | Blob | RegExp | ArrayBuffer | Promise<unknown>;

/**
 * The type of a value after `job.step` has saved it. As in JSON, a `Date` becomes a string, `undefined`
 * becomes `null`, and methods are left out. Maps and sets stay what they are.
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
          ? Json
          : SavedObject<T>;

type SavedObject<T> =
  T extends ReadonlyMap<infer Key, infer Value>
    ? Map<StepResult<Key>, StepResult<Value>>
    : T extends ReadonlySet<infer Item>
      ? Set<StepResult<Item>>
      : T extends Opaque | ArrayBufferView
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
  /** True if it holds an error, a map, a set or a number that is not finite. */
  readonly isTagged: boolean;
}

/** @throws {TypeError} if the value holds a BigInt or a cycle. */
export function encodeResult(result: unknown): EncodedResult {
  // Each collection has one stand-in, so that `JSON.stringify` notices a cycle.
  const standIns = new Map<unknown, unknown>();
  const json = JSON.stringify(result, (_, value: unknown) => {
    const standIn = standIns.get(value) ?? tagged(value);
    if (standIn !== undefined) standIns.set(value, standIn);
    return standIn ?? value;
  });
  return { json: json ?? "null", isTagged: standIns.size > 0 };
}

function tagged(value: unknown): object | undefined {
  if (value instanceof Error) return { ...value, name: value.name, message: value.message };
  if (value instanceof Map) return { [TAG]: "Map", value: [...value] };
  if (value instanceof Set) return { [TAG]: "Set", value: [...value] };
  if (typeof value === "number" && !Number.isFinite(value)) return { [TAG]: "Number", value: String(value) };
  return undefined;
}

/** Returns a new copy of the result. */
export function decodeResult({ json, isTagged }: EncodedResult): unknown {
  if (!isTagged) return JSON.parse(json);
  return JSON.parse(json, (_, one) => {
    if (one?.[TAG] === "Map") return new Map(one.value);
    if (one?.[TAG] === "Set") return new Set(one.value);
    return one?.[TAG] === "Number" ? Number(one.value) : one;
  });
}
