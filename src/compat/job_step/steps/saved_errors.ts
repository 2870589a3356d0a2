/**
 * Saves the error of a step, so that a later attempt can throw it again.
 *
 * @module
 */
import type { SavedError } from "../../../job/saved.ts";
import { plainCopy } from "../../../util/plain_error.ts";
import { restoreClass, saveClass } from "./error_classes.ts";

/** The field that names the class of a saved error. */
const CLASS = "eddy:class";

/** Never throws. */
export function saveError(thrown: unknown): SavedError {
  try {
    return { value: plainCopy(thrown, (error) => ({ [CLASS]: saveClass(error) })) };
  } catch {
    // Handlers can throw anything, also objects whose getters throw.
    return { value: { [CLASS]: "Error", message: "The step failed with an error that cannot be read" } };
  }
}

export function restoreError({ value }: SavedError): unknown {
  return JSON.parse(JSON.stringify({ value }), (_, one) => {
    if (one?.[CLASS] === undefined) return one;
    const { [CLASS]: name, ...fields } = one;
    const error = Object.defineProperties(new Error(), Object.getOwnPropertyDescriptors(fields));
    return restoreClass(error, name);
  }).value;
}
