/**
 * Cuts a JSON array into its elements. The array stays in a buffer outside the heap, and only one element at
 * a time is parsed.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { jsonMistake } from "../../../src/define/json_mistakes.ts";
import { LINES_A_STEP, type Line } from "../../../src/producer/ndjson.ts";
import { InputError } from "../output/io.ts";
import { isJson, withoutSpace } from "./indented_values.ts";

const [QUOTE, BACKSLASH, COMMA, OPEN_ARRAY, CLOSE_ARRAY, OPEN_OBJECT, CLOSE_OBJECT, NEWLINE] =
  Buffer.from('"\\,[]{}\n');

interface Element {
  readonly from: number;
  readonly to: number;
  /** Has its line breaks, but no indents. Undefined if the element is too large. */
  readonly text: string | undefined;
}

/**
 * Returns the number of elements. One that is too large is not parsed.
 *
 * @throws {InputError} unless the whole input is one valid array.
 */
export function checkArray(input: Buffer, maxBytes: number): number {
  let count = 0;
  for (const { from, text } of elementsOf(input, maxBytes)) {
    count += 1;
    if (text === undefined || isJson(text)) continue;
    const cause = jsonMistake(text) ?? "Check its commas and quotes";
    throw mistakeAt(input, from, `Element ${count} is not valid JSON. ${cause}`);
  }
  return count;
}

/** Yields the elements of a checked array as lines, which are numbered from 1. */
export async function* linesOfArray(input: Buffer, maxBytes: number): AsyncGenerator<Line[]> {
  let lines: Line[] = [];
  let number = 0;
  for (const { to, text } of elementsOf(input, maxBytes)) {
    number += 1;
    // Removing line breaks changes no value, because a valid JSON string contains none.
    lines.push({
      number,
      end: to,
      bytes: text === undefined ? text : Buffer.from(text.replaceAll("\n", "")),
    });
    if (lines.length < LINES_A_STEP && to - lines[0]!.end < maxBytes) continue;
    yield lines;
    lines = [];
  }
  if (lines.length > 0) yield lines;
}

function* elementsOf(input: Buffer, maxBytes: number): Generator<Element> {
  const { from: start, to: end } = withoutSpace(input, 0, input.length);
  if (input[start] !== OPEN_ARRAY)
    throw mistakeAt(input, start, "Expected a JSON array, which begins with [");
  let at = start;
  do {
    const next = endOfElement(input, at + 1);
    const { from, to } = withoutSpace(input, at + 1, next);
    if (next === input.length)
      throw mistakeAt(
        input,
        from,
        "The array does not end. The input is cut off, or lacks a bracket or a quote",
      );
    if (from < to) yield { from, to, text: withoutIndents(input.subarray(from, to), maxBytes) };
    else if (at > start || input[next] === COMMA)
      throw mistakeAt(input, at, "The array has a comma too many");
    at = next;
  } while (input[at] === COMMA);
  if (at + 1 === end) return;
  const why = "More text follows the array. Send one array at a time, or pass --no-array if each is one job";
  throw mistakeAt(input, withoutSpace(input, at + 1, end).from, why);
}

/** Returns the index of the comma or bracket after an element, or else the input's length. */
function endOfElement(input: Buffer, from: number): number {
  let depth = 0;
  let isInString = false;
  for (let at = from; at < input.length; at += 1) {
    const byte = input[at];
    if (byte === QUOTE) isInString = !isInString;
    else if (isInString) at += byte === BACKSLASH ? 1 : 0;
    else if (depth <= 0 && (byte === COMMA || byte === CLOSE_ARRAY)) return at;
    else if (byte === OPEN_ARRAY || byte === OPEN_OBJECT) depth += 1;
    else if (byte === CLOSE_ARRAY || byte === CLOSE_OBJECT) depth -= 1;
  }
  return input.length;
}

function withoutIndents(element: Buffer, maxBytes: number): string | undefined {
  const lines: string[] = [];
  let size = 0;
  for (let at = 0; at < element.length;) {
    const newline = element.indexOf(NEWLINE!, at);
    const end = newline < 0 ? element.length : newline;
    const { from, to } = withoutSpace(element, at, end);
    size += to - from;
    if (size > maxBytes) return undefined;
    if (from < to) lines.push(element.toString("utf8", from, to));
    at = end + 1;
  }
  return lines.join("\n");
}

function mistakeAt(input: Buffer, index: number, why: string): InputError {
  let line = 1;
  for (let at = 0; at < index; at += 1) if (input[at] === NEWLINE) line += 1;
  return new InputError(`line ${line}: ${why}. Nothing was enqueued`);
}
