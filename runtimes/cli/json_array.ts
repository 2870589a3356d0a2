/**
 * Cuts a JSON array into the texts of its elements. Parsing and writing them again would round large numbers.
 *
 * @module
 */
import { jsonMistake } from "../../src/internal.ts";
import { InputError } from "./io.ts";

/**
 * Returns the elements, each on one line and without its indents.
 *
 * @throws {InputError} unless the whole text is one valid array.
 */
export function elementsOf(text: string): string[] {
  const fail = (at: number, why: string): InputError => {
    const line = text.slice(0, at + Math.max(0, text.slice(at).search(/\S/))).split("\n").length;
    return new InputError(`line ${line}: ${why}. Nothing was enqueued`);
  };
  if (!/^\s*\[/.test(text)) throw fail(0, "Expected a JSON array, which begins with [");
  const elements: string[] = [];
  let from = text.indexOf("[") + 1;
  for (let isClosed = false; !isClosed; ) {
    const to = endOfElement(text, from);
    if (to < 0)
      throw fail(from, "The array does not end. The input is cut off, or lacks a bracket or a quote");
    const element = text.slice(from, to);
    isClosed = text[to] === "]";
    if (element.trim() !== "") {
      const cause = whyInvalid(element);
      if (cause !== undefined) throw fail(from, `Element ${elements.length + 1} is not valid JSON. ${cause}`);
      // A valid string holds no line break.
      elements.push(
        element
          .split(/[\r\n]/)
          .map((line) => line.trim())
          .join(""),
      );
    } else if (!isClosed || elements.length > 0) {
      throw fail(from - 1, "The array has a comma too many");
    }
    from = to + 1;
  }
  if (text.slice(from).trim() !== "")
    throw fail(from, "More text follows the array. Send one array at a time");
  return elements;
}

/** Returns the index of the comma or bracket after an element, or -1. */
function endOfElement(text: string, from: number): number {
  let depth = 0;
  let isInString = false;
  for (let at = from; at < text.length; at += 1) {
    const char = text[at];
    if (char === '"') isInString = !isInString;
    else if (isInString) at += char === "\\" ? 1 : 0;
    else if (depth <= 0 && (char === "," || char === "]")) return at;
    else if (char === "[" || char === "{") depth += 1;
    else if (char === "]" || char === "}") depth -= 1;
  }
  return -1;
}

function whyInvalid(element: string): string | undefined {
  try {
    JSON.parse(element);
    return undefined;
  } catch {
    return jsonMistake(element) ?? "Check its commas and quotes";
  }
}
