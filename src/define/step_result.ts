/**
 * The type that a value has after it was saved.
 *
 * @module
 */

type Plain =
  string | number | boolean | null | readonly Plain[] | { readonly [name: string]: Plain | undefined };
type Omitted = undefined | symbol | ((...args: never) => unknown);
/** Objects whose content JSON does not see. */
type Opaque = Response | Request | RegExp | Promise<unknown>;
type Bytes = ArrayBuffer | ArrayBufferView | Blob;

/**
 * The type of a value after a plain job has saved it. As in JSON, a `Date` becomes a string, `undefined`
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
