/** Compares the splitting of chunks into lines with a simple split of the whole text. */
import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { type Line, LineSplitter } from "../../../src/producer/ndjson.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();

function split(chunks: readonly Uint8Array[], maxLineBytes: number): Line[] {
  const splitter = new LineSplitter(maxLineBytes);
  return [...chunks.flatMap((chunk) => [...splitter.push(chunk)]), ...splitter.end()];
}

function readable(lines: readonly Line[]): (readonly [number, string])[] {
  return lines.map(
    ({ number, bytes }) => [number, bytes === undefined ? "(too long)" : decoder.decode(bytes)] as const,
  );
}

/** Cuts a text's bytes at these places. */
function cut(text: string, places: readonly number[]): Uint8Array[] {
  const bytes = encoder.encode(text);
  const sorted = [0, ...places.map((place) => place % (bytes.length + 1)), bytes.length].sort(
    (a, b) => a - b,
  );
  return sorted.slice(1).map((to, i) => bytes.slice(sorted[i], to));
}

describe("lines", () => {
  test("know how much of the input they end", () => {
    const lines = split([encoder.encode("1\r\n\n22"), encoder.encode("2\nlong line\nö\n")], 4);
    expect(lines.map(({ end }) => end)).toEqual([3, 8, 18, 21]);
  });

  test("blank lines are skipped and counted, and carriage returns and a byte order mark are removed", () => {
    const text = '\ufeff{"a":1}\r\n\n  \t\r\n[2]\n\r\n"last"';
    expect(readable(split([encoder.encode(text)], 100))).toEqual([
      [1, '{"a":1}'],
      [4, "[2]"],
      [6, '"last"'],
    ]);
  });

  test("a line that is too long is reported, and the next one is complete", () => {
    const lines = split(
      [encoder.encode(`1\n${"x".repeat(11)}\n${"y".repeat(10)}\r\n${"z".repeat(5000)}`)],
      10,
    );
    expect(readable(lines)).toEqual([
      [1, "1"],
      [2, "(too long)"],
      [3, "y".repeat(10)],
      [4, "(too long)"],
    ]);
  });

  test("the first line may be as long as the others, without its byte order mark", () => {
    expect(readable(split([encoder.encode(`\ufeff${"x".repeat(10)}\r\n`)], 10))).toEqual([
      [1, "x".repeat(10)],
    ]);
    expect(readable(split([encoder.encode(`${"x".repeat(11)}\n`)], 10))).toEqual([[1, "(too long)"]]);
  });

  test("lines may be split into any chunks, whose memory may be used again", async () => {
    const piece = fc.oneof(
      fc.constantFrom("\n", "\r\n", " ", "\t"),
      fc.string({ maxLength: 12, unit: "grapheme" }),
    );
    await fc.assert(
      fc.property(
        fc.array(piece),
        fc.array(fc.nat()),
        fc.integer({ min: 1, max: 20 }),
        (pieces, places, max) => {
          const text = pieces.join("");
          const expected = text
            .replace(/^\ufeff/, "")
            .split("\n")
            .map((line, i) => [i + 1, line.replace(/\r$/, "")] as const)
            .filter(([, line]) => !/^[ \t\r]*$/.test(line) || encoder.encode(line).length > max)
            .map(
              ([number, line]) => [number, encoder.encode(line).length > max ? "(too long)" : line] as const,
            );
          const splitter = new LineSplitter(max);
          const lines: Line[] = [];
          for (const chunk of cut(text, places)) {
            lines.push(...splitter.push(chunk).map(copied));
            chunk.fill(0);
          }
          lines.push(...splitter.end());
          expect(readable(lines)).toEqual(expected);
        },
      ),
    );
  });
});

function copied(line: Line): Line {
  return { ...line, bytes: line.bytes?.slice() };
}
