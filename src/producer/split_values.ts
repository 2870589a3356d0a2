/**
 * Notices JSON that spans several lines of NDJSON. Some of its lines are valid by themselves, such as the
 * last element of a list, and must not become jobs.
 *
 * @module
 */
import type { BodyFault } from "../define/body.ts";
import { openBrackets } from "../define/json_mistakes.ts";

/** The fault of each line of such a value. */
export const SPLIT_VALUE: BodyFault = {
  code: "malformed",
  reason:
    "The body is not valid JSON. It is cut off, or spans several lines. Put each job on one line, as `jq -c` does",
  issues: [],
};

const decoder = new TextDecoder();

export class SplitValues {
  /** The number of brackets that the current value has left open. */
  #depth = 0;
  /** The indent of its first line. */
  #indent = 0;
  #expectsElement = false;

  /** True if the next line is part of such a value. `isJson` says if it is valid by itself. */
  isPart(line: Uint8Array, isJson: boolean): boolean {
    const isOpen = this.#depth > 0;
    if (isJson && !isOpen) return false;
    const text = decoder.decode(line).trimEnd();
    const indent = text.search(/\S/);
    if (!isOpen) {
      this.#depth = /[[{,:]$/.test(text) ? openBrackets(text) : 0;
      this.#indent = indent;
      this.#expectsElement = false;
      return this.#depth > 0;
    }
    if (isJson && indent <= this.#indent && !this.#expectsElement) {
      // The value was cut off, and this line is the next job.
      this.#depth = 0;
      return false;
    }
    this.#depth += openBrackets(text);
    // In an indented value, the next element would be indented too.
    this.#expectsElement = indent <= this.#indent && /[[,]$/.test(text);
    return true;
  }
}
