/**
 * Saves the error of a step, so that a later attempt can throw it again.
 *
 * @module
 */
import type { SavedError } from "../../define/saved.ts";
import { cutErrorText } from "../../errors.ts";
import { restoreClass, saveClass } from "./error_classes.ts";

/** The field that names the class of a saved error. */
const CLASS = "eddy:class";
/** Deep enough for `error.response.data.code`. */
const MOST_DEPTH = 3;
/** The most characters of names and values that are saved of an error. */
const MOST_LENGTH = 2_000;
/** HTTP and database clients attach these to their errors. They hold credentials, or are large. */
const LEFT_OUT =
  /^(_.*|stack|config|options|request|req|client|socket|.*headers?)$|token|secret|password|auth|cookie/i;

/** Never throws. */
export function saveError(thrown: unknown): SavedError {
  try {
    return { value: plainCopy(thrown) };
  } catch {
    // Handlers can throw anything, also objects whose getters throw.
    return { value: { [CLASS]: "Error", message: "The step failed with an error that cannot be read" } };
  }
}

/** Copies the fields level by level, so that a large nested object cannot crowd out a `status` beside it. */
function plainCopy(thrown: unknown): unknown {
  const top: Record<string, unknown> = {};
  const pending = [{ from: { thrown } as object, to: top, depth: 0 }];
  let length = 0;
  for (const { from, to, depth } of pending) {
    for (const name of fieldNames(from)) {
      if (length > MOST_LENGTH) return top.thrown;
      const value: unknown = Reflect.get(from, name);
      if (typeof value === "string") to[name] = cutErrorText(value);
      else if (value === null || typeof value === "number" || typeof value === "boolean") to[name] = value;
      else if (typeof value === "object" && depth < MOST_DEPTH && !ArrayBuffer.isView(value)) {
        const copy = emptyCopy(value);
        to[name] = copy;
        pending.push({ from: value, to: copy as typeof top, depth: depth + 1 });
      } else continue;
      length += name.length + JSON.stringify(to[name]).length;
    }
  }
  return top.thrown;
}

function emptyCopy(value: object): object {
  if (!(value instanceof Error)) return Array.isArray(value) ? [] : {};
  return { [CLASS]: saveClass(value) };
}

function fieldNames(value: object): string[] {
  // These are often inherited or not enumerable.
  const usual = ["name", "message", "code", "status", "cause", "errors"];
  const inherited =
    value instanceof Error ? Object.getOwnPropertyDescriptors(Object.getPrototypeOf(value)) : {};
  const getters = Object.keys(inherited).filter((name) => inherited[name]?.get);
  return [...new Set([...usual, ...Object.keys(value), ...getters])].filter((name) => !LEFT_OUT.test(name));
}

export function restoreError({ value }: SavedError): unknown {
  return JSON.parse(JSON.stringify({ value }), (_, one) => {
    if (one?.[CLASS] === undefined) return one;
    const { [CLASS]: name, ...fields } = one;
    const error = Object.defineProperties(new Error(), Object.getOwnPropertyDescriptors(fields));
    return restoreClass(error, name);
  }).value;
}
