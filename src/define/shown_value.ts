/**
 * Turns a stored value into one that `JSON.stringify` can write, for people to read.
 *
 * @module
 */
import { MAX_LEVELS, MAX_REPEATED } from "./json_size.ts";
import { classNamed, registeredNameOf } from "./value_classes.ts";
import { dataOf } from "./value_copies.ts";
import { NESTED_TOO_DEEPLY, storedLengthOf } from "./values.ts";

/** Shared parts are repeated until the copy is about this many times as long as the stored value. */
const MAX_GROWTH = 10;
/** Each part counts as this many characters, beside its name and its text. */
const PART_LENGTH = 10;
/** A text up to this length is always repeated. */
const SHORT_TEXT = 40;

/** Programs read results too, so a result may repeat more than a page's values. */
export function shownResult(result: unknown = null): unknown {
  return shownValue(result, MAX_REPEATED);
}

/**
 * Returns a copy of a value that `decodeValue` has returned. It has each part at least once.
 *
 * @param spare the characters that repeats may add in any case.
 */
export function shownValue(stored: unknown, spare: number = 0): unknown {
  let left = spare + MAX_GROWTH * storedLengthOf(stored);
  const seen = new Set<unknown>();
  const outer = new Set<unknown>();

  const shown = (given: unknown): unknown => {
    left -= PART_LENGTH;
    const isLong = typeof given === "string" ? given.length > SHORT_TEXT : typeof given === "bigint";
    if (isLong || Object(given) === given) {
      if (outer.has(given)) return "[circular]";
      if (left < 0 && seen.has(given)) return "[repeated]";
      if (outer.size > MAX_LEVELS) return NESTED_TOO_DEEPLY;
      seen.add(given);
    }
    const value = plainForm(given);
    if (typeof value === "string") left -= value.length;
    if (typeof value !== "object" || value === null) return value;
    outer.add(given);
    let copy: unknown;
    // The holes of an array take no room in its stored form.
    const isSparse = Array.isArray(value) && value.length > Object.keys(value).length + Math.max(left, 0);
    if (Symbol.iterator in value && !isSparse) {
      const items: unknown[] = [];
      for (const item of value as Iterable<unknown>) items.push(shown(item));
      copy = items;
    } else {
      const fields = Object.entries(value);
      for (const field of fields) {
        left -= field[0].length;
        field[1] = shown(field[1]);
      }
      copy = Object.fromEntries(fields);
    }
    outer.delete(given);
    return copy;
  };
  return shown(stored);
}

/** Returns what stands for a value. Its own parts are not converted. */
function plainForm(given: unknown): unknown {
  const value = dataOf(given);
  if (!Object.is(value, given)) return plainForm(value);
  if (typeof value === "bigint" || value instanceof RegExp) return String(value);
  if (value instanceof ArrayBuffer || ArrayBuffer.isView(value)) return `[${value.byteLength} bytes]`;
  if (typeof value !== "object" || value === null) return value;
  if ("toJSON" in value && typeof dataOf(value.toJSON) === "function") return (value as Date).toJSON();
  const registered = classNamed(registeredNameOf(value) ?? "");
  return registered === undefined ? value : plainForm(registered.encode(value));
}
