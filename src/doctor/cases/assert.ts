/**
 * Assertions for the conformance cases. They depend on no test runner.
 *
 * @module
 */

/** The adapter breaks the contract. The message says where. */
export class ConformanceFailure extends Error {
  override name = "ConformanceFailure";
}

/** Fails unless the condition holds. */
export function that(condition: boolean, what: string): asserts condition {
  if (!condition) throw new ConformanceFailure(what);
}

/** Fails unless both values are deeply equal. */
export function same(actual: unknown, expected: unknown, what: string): void {
  if (!equal(actual, expected)) {
    throw new ConformanceFailure(`${what}: got ${shown(actual)}, expected ${shown(expected)}`);
  }
}

function equal(a: unknown, b: unknown): boolean {
  if (Object.is(a, b)) return true;
  if (typeof a !== "object" || typeof b !== "object" || a === null || b === null) return false;
  if (a instanceof Uint8Array || b instanceof Uint8Array) {
    if (!(a instanceof Uint8Array && b instanceof Uint8Array) || a.length !== b.length) return false;
    return a.every((byte, i) => byte === b[i]);
  }
  if (Array.isArray(a) !== Array.isArray(b)) return false;
  const keysOfA = Object.keys(a);
  if (keysOfA.length !== Object.keys(b).length) return false;
  return keysOfA.every(
    (key) =>
      Object.hasOwn(b, key) &&
      equal((a as Record<string, unknown>)[key], (b as Record<string, unknown>)[key]),
  );
}

function shown(value: unknown): string {
  if (value instanceof Uint8Array) return `${value.length} bytes [${[...value.subarray(0, 24)].join(" ")}]`;
  const text = JSON.stringify(value);
  return text === undefined ? String(value) : text.slice(0, 600);
}
