/**
 * The stored form of a job's output, which is what its handler gave to `job.write`.
 *
 * @module
 */
import { plainJson } from "../define/result.ts";
import { invalid } from "../util/validate.ts";
import { storedJson, storedText } from "./parts.ts";

/**
 * A stretch of text. `after` is the highest `order` of the steps that had returned when it was written.
 * `step` is the key of the step that wrote it.
 */
export type Chunk = readonly [text: string, after: number, step?: string | undefined];

/** These chunks replace everything behind the first `at` characters. So a repeated edit does no harm. */
export interface OutputEdit {
  readonly at: number;
  readonly chunks: readonly Chunk[];
}

/** Returns the whole output after these edits. */
export function joinEdits(edits: readonly OutputEdit[]): OutputEdit {
  const chunks: [...Chunk][] = [];
  let length = 0;
  for (const edit of edits) {
    while (length > edit.at) {
      const [text, ...origin] = chunks.pop() as Chunk;
      length -= text.length;
      if (length >= edit.at) continue;
      chunks.push([text.slice(0, edit.at - length), ...origin]);
      length = edit.at;
    }
    for (const chunk of edit.chunks) {
      const [text, after, step] = chunk;
      const last = chunks.at(-1);
      if (last?.[1] === after && last[2] === step) last[0] += text;
      else chunks.push([...chunk]);
      length += text.length;
    }
  }
  return { at: 0, chunks };
}

/** The most characters of a job's output, and of the part of a run's stream that is not final. */
export const MOST_OUTPUT = 250_000;

/** Returns the argument of `write` as it is stored. */
export function storedForm(content: unknown, method: string): string {
  if (typeof content === "string") return storedText(content);
  if (content === undefined) throw invalid("value", content, `for ${method}`, "expected a string or JSON");
  return storedJson(plainJson(content, `Cannot call ${method}`));
}

export function textOf(chunks: readonly Chunk[]): string {
  return chunks.map(([text]) => text).join("");
}
