/**
 * The classes whose instances are stored whole. They hold for the process, so every reader knows them.
 *
 * @module
 */
import { InvalidOptionError } from "../errors.ts";

// deno-lint-ignore no-explicit-any
type Own = /* biome-ignore lint/suspicious/noExplicitAny: each class has its own types */ any;

/** Says how workflows store the instances of a class. */
export interface StoredClass {
  /** The class. A subclass needs an entry of its own. */
  readonly type: { readonly name: string; readonly prototype: unknown };
  /** Returns the data to store. */
  encode(instance: Own): unknown;
  /** Returns an instance with that data. */
  decode(data: Own): unknown;
}

const registered: Map<string, StoredClass> = new Map();

/** True for a `Proxy`, if the runtime has offered a way to tell. The language has none. */
export let isProxy: (value: object) => boolean = () => false;

export function setProxyCheck(check: typeof isProxy): void {
  isProxy = check;
}

/** @throws {InvalidOptionError} if a name already has other code. A reloaded module has the same. */
export function registerClasses(classes: Readonly<Record<string, StoredClass>>): void {
  const codeOf = ({ type, encode, decode }: StoredClass): string => `${type.name} ${encode} ${decode}`;
  for (const [name, one] of Object.entries(classes)) {
    if (codeOf(classNamed(name) ?? one) !== codeOf(one))
      throw new InvalidOptionError(
        `Class "${name}" is already registered with other code. Use another name, or restart the process after a change`,
      );
    registered.set(name, one);
  }
}

export function classNamed(name: string): StoredClass | undefined {
  return registered.get(name);
}

export function hasRegisteredClasses(): boolean {
  return registered.size > 0;
}

export function registeredNameOf(value: object): string | undefined {
  const prototype = Object.getPrototypeOf(value);
  return [...registered.keys()].find((name) => classNamed(name)?.type.prototype === prototype);
}
