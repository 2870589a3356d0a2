/**
 * Joins the lines of JSON values that span several. It only finds where a value ends, and keeps its text,
 * since parsing and writing it again would round large numbers.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { jsonMistake, openBrackets } from "../../../src/define/json_mistakes.ts";
import type { Line } from "../../../src/producer/ndjson.ts";
import { InputError } from "../output/io.ts";

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** A line without the white space around it. */
interface Part {
  readonly number: number;
  readonly end: number;
  readonly indent: number;
  readonly text: string;
}

/** A value whose brackets are not closed yet. */
interface OpenValue {
  readonly first: Part;
  last: Part;
  depth: number;
  size: number;
  /** The value's lines. No more are added once it is too large. */
  readonly parts: Part[];
}

/**
 * Yields each value as one line, with the number of its first. A value that is cut off keeps its lines, so
 * that it does not take the next line of NDJSON with it.
 */
export async function* joinedValues(steps: AsyncIterable<Line[]>, maxBytes: number): AsyncGenerator<Line[]> {
  let open: OpenValue | undefined;
  for await (const lines of steps) {
    const values: Line[] = [];
    for (const line of lines) {
      const part = partOf(line);
      if (open !== undefined && !continues(open, part)) {
        for (const one of linesOfValue(open, maxBytes)) values.push(one);
        open = undefined;
      }
      const depth = openBrackets(part.text);
      if (open === undefined && (depth <= 0 || !/^\ufeff?[[{]/.test(part.text))) {
        values.push(line);
        continue;
      }
      open ??= { first: part, last: part, depth: 0, size: 0, parts: [] };
      open.last = part;
      open.depth += depth;
      open.size += line.bytes === undefined ? Number.POSITIVE_INFINITY : Buffer.byteLength(part.text);
      if (open.size <= maxBytes) open.parts.push(part);
      if (open.depth > 0) continue;
      values.push(...linesOfValue(open, maxBytes));
      open = undefined;
    }
    if (values.length > 0) yield values;
  }
  if (open !== undefined) yield linesOfValue(open, maxBytes);
}

/** A line that is too long to be read counts as a long string. */
function partOf({ number, end, bytes }: Line): Part {
  if (bytes === undefined) return { number, end, indent: 0, text: '""' };
  const { from, to } = withoutSpace(bytes, 0, bytes.length);
  return { number, end, indent: from, text: decoder.decode(bytes.subarray(from, to)) };
}

/**
 * True if a line continues the open value. Valid JSON has punctuation beside each line break, and an indented
 * line counts too, so that a missing comma does not split the value.
 */
function continues({ first, last }: OpenValue, { text, indent }: Part): boolean {
  return "[{,:".includes(last.text.at(-1)!) || "]},:".includes(text[0]!) || indent > first.indent;
}

function linesOfValue({ first, last, depth, size, parts }: OpenValue, maxBytes: number): Line[] {
  const whole = { number: first.number, end: last.end };
  if (size > maxBytes) return [{ ...whole, bytes: undefined }];
  const indented = (indent: number, text: string): Uint8Array => Buffer.from(" ".repeat(indent) + text);
  if (depth > 0)
    return parts.map(({ number, end, indent, text }) => ({ number, end, bytes: indented(indent, text) }));
  const text = parts.map((part) => part.text).join("\n");
  // Invalid JSON keeps its line breaks. Otherwise `1` and `2` on two lines would become the number 12.
  return [{ ...whole, bytes: indented(first.indent, isJson(text) ? text.replaceAll("\n", "") : text) }];
}

/**
 * Yields the values unchanged.
 *
 * @throws {InputError} if the first valid one is an array after other text, such as a comment or a Markdown
 * fence. It would become one job, although it is probably the list of jobs.
 */
export async function* unlessArrayAfterText(steps: AsyncIterable<Line[]>): AsyncGenerator<Line[]> {
  let before: string | undefined;
  let hasValue = false;
  for await (const lines of steps) {
    for (const { number, bytes } of hasValue ? [] : lines) {
      const text = decoder.decode(bytes);
      hasValue = bytes === undefined || isJson(text);
      if (hasValue && before !== undefined && /^\s*\[/.test(text)) {
        const fix = jsonMistake(before) ?? "Remove that text";
        throw new InputError(
          `line ${number}: This array follows text that is not JSON. ${fix}, or pass --no-array if the array is one job. Nothing was enqueued`,
        );
      }
      if (hasValue) break;
      before ??= text;
    }
    yield lines;
  }
}

export function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Returns the bounds of some bytes without JSON's white space at their ends. */
export function withoutSpace(bytes: Uint8Array, start: number, end: number): { from: number; to: number } {
  let from = start;
  let to = end;
  while (from < to && isSpace(bytes[from]!)) from += 1;
  while (from < to && isSpace(bytes[to - 1]!)) to -= 1;
  return { from, to };
}

function isSpace(byte: number): boolean {
  return byte === 0x20 || byte === 0x0a || byte === 0x0d || byte === 0x09;
}
