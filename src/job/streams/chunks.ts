/**
 * The stored form of a job's output, which is what its handler gave to `job.write`.
 *
 * @module
 */
import { plainJson } from "../../define/result.ts";
import { invalid } from "../../util/validate.ts";
import type { Chunk } from "../saved.ts";
import { storedJson, storedText } from "./parts.ts";

/** The most characters of a job's output, and of the part of a run's stream that is not final. */
export const MAX_OUTPUT = 250_000;

/** Returns the argument of `write` as it is stored. */
export function storedForm(content: unknown, method: string): string {
  if (typeof content === "string") return storedText(content);
  if (content === undefined) throw invalid("value", content, `for ${method}`, "expected a string or JSON");
  return storedJson(plainJson(content, `Cannot call ${method}`, MAX_OUTPUT));
}

export function textOf(chunks: readonly Chunk[]): string {
  return chunks.map(([text]) => text).join("");
}
