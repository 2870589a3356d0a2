/**
 * The text that a run has written, in the form that streams read.
 *
 * @module
 */
import { TooLargeError } from "../errors.ts";
import type { Chunk, OutputEdit } from "../streams/chunks.ts";

const MOST_OUTPUT = 250_000;
/** The characters that a stored chunk adds to its text. */
const CHUNK_OVERHEAD = 16;

/** A chunk's `after` is the number of calls before it, and its `step` the number of the call that wrote it. */
export class RunOutput {
  #chunks: [...Chunk][];
  length: number;

  constructor(chunks: readonly Chunk[] = []) {
    this.#chunks = chunks.map((chunk) => [...chunk]);
    this.length = chunks.reduce((sum, [text]) => sum + text.length, 0);
  }

  /** Returns the position of the text. */
  write([text, after, step]: Chunk): number {
    if (this.length + text.length + (this.#chunks.length - 1) * CHUNK_OVERHEAD > MOST_OUTPUT)
      throw new TooLargeError(
        `Cannot write more text: run.write takes ${MOST_OUTPUT} characters. Store the text elsewhere, or use run.continue`,
      );
    const last = this.#chunks.at(-1);
    if (last?.[1] === after && last[2] === step) last[0] += text;
    else this.#chunks.push(step === undefined ? [text, after] : [text, after, step]);
    this.length += text.length;
    return this.length - text.length;
  }

  /** Returns the position of the first character that was removed, or undefined if none was. */
  remove(isGone: (chunk: Chunk) => boolean): number | undefined {
    const first = this.#chunks.findIndex(isGone);
    if (first < 0) return undefined;
    const lengthOf = (chunks: readonly Chunk[]): number =>
      chunks.reduce((sum, [text]) => sum + text.length, 0);
    this.#chunks = this.#chunks.filter((chunk) => !isGone(chunk));
    this.length = lengthOf(this.#chunks);
    return lengthOf(this.#chunks.slice(0, first));
  }

  /** Returns the edit that writes everything behind the first `at` characters. */
  editFrom(at: number): OutputEdit {
    const chunks: Chunk[] = [];
    for (let [index, end] = [this.#chunks.length - 1, this.length]; end > at; index -= 1) {
      const [text, ...origin] = this.#chunks[index] as Chunk;
      end -= text.length;
      chunks.push([text.slice(Math.max(0, at - end)), ...origin]);
    }
    return { at, chunks: chunks.reverse() };
  }
}
