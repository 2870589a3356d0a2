/**
 * Gives saved errors their class back. Only its name can be saved, and a job that has waited usually goes on
 * in a process that has never seen that class.
 *
 * @module
 */

/** The prototypes of the errors that steps have thrown in this process, by {@linkcode classOf}. */
const prototypes = new Map<string, object>(
  [Error, TypeError, RangeError, SyntaxError, ReferenceError, URIError, AggregateError, DOMException].map(
    ({ prototype }) => [classOf(prototype), prototype],
  ),
);
/** The restored errors whose class is unknown, with its name. */
const classless = new WeakMap<object, string>();

/** Returns the names of a class and its ancestors. Libraries often use the same name for their errors. */
function classOf(prototype: object): string {
  const { name } = prototype.constructor;
  return prototype === Error.prototype ? name : `${name} ${classOf(Object.getPrototypeOf(prototype))}`;
}

/** Returns the name under which an error's class is saved. */
export function saveClass(error: Error): string {
  const prototype: object = Object.getPrototypeOf(error);
  prototypes.set(classOf(prototype), prototype);
  return classOf(prototype);
}

export function restoreClass(error: Error, name: string): Error {
  const prototype = prototypes.get(name);
  if (prototype !== undefined) return Object.setPrototypeOf(error, prototype);
  classless.set(error, name);
  // All subclasses inherit this hook. Nothing else lets Eddy see the class that a handler asks for.
  if (!Object.hasOwn(Error, Symbol.hasInstance))
    Reflect.defineProperty(Error, Symbol.hasInstance, { value: hasInstance, configurable: true });
  return error;
}

export function hasLostClass(restored: unknown): boolean {
  return classless.has(restored as object);
}

/** Like the built-in `instanceof`, but a restored error takes on a class that has its saved name. */
function hasInstance(this: ErrorConstructor, value: object): boolean {
  if (Function.prototype[Symbol.hasInstance].call(this, value)) return true;
  const saved = classless.get(value);
  if (saved === undefined || !(this.prototype instanceof Error)) return false;
  const name = classOf(this.prototype);
  if (saved === name) classless.delete(value);
  else if (!saved.endsWith(` ${name}`)) return false;
  return Reflect.setPrototypeOf(value, this.prototype);
}
