/**
 * The check of `Commit.continues`, for adapters that are written in TypeScript.
 *
 * @module
 */
import type { Settlement } from "../../src/broker.ts";

/** True if a held job's text lacks the save that a verdict continues. */
export function lacksSave({ continues }: Settlement["verdict"], text = ""): boolean {
  if (!continues) return false;
  // The last line nearly always decides, however long the text is.
  if (text.slice(text.lastIndexOf("\n") + 1) >= continues) return false;
  return text.split("\n").every((line) => line < continues);
}
