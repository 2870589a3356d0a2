/**
 * Lets workflows store a `Buffer` whole, on the runtimes that have that class.
 *
 * @module
 */
import { classNamed, registerClasses } from "../../../src/define/value_classes.ts";

export function registerBuffer(): void {
  const type = Reflect.get(globalThis, "Buffer");
  if (type === undefined || classNamed("Buffer") !== undefined) return;
  registerClasses({
    Buffer: { type, encode: (bytes) => new Uint8Array(bytes), decode: (bytes) => type.from(bytes) },
  });
}
