/**
 * The end of a run's stream, which is saved with its job.
 *
 * @module
 */

import { TooLargeError } from "../errors.ts";
import { STREAM_PAGE_LENGTH } from "../job/pages.ts";
import type { Chunk, OutputEdit } from "../job/saved.ts";
import { MAX_OUTPUT } from "../job/streams/chunks.ts";

/** The characters that a stored chunk adds to its text. */
const CHUNK_OVERHEAD = 16;

/**
 * A chunk names its step while that runs, because the attempt may still fail. The text before the first such
 * chunk is final. Positions count from the first character that is not in a page.
 */
export class RunOutput {
  #chunks: [...Chunk][] = [];
  length = 0;

  constructor(chunks: readonly Chunk[] = []) {
    this.#replace(chunks);
  }

  get #finalLength(): number {
    const [text = "", , step] = this.#chunks[0] ?? [];
    return step === undefined ? text.length : 0;
  }

  /** Returns the position of the text. */
  write(text: string, step: string | undefined): number {
    const at = this.length;
    if (
      at - this.#finalLength + text.length + Math.max(0, this.#chunks.length - 2) * CHUNK_OVERHEAD >
      MAX_OUTPUT
    )
      throw new TooLargeError(
        `Cannot write more: run.write takes ${MAX_OUTPUT} characters at once, and as many while a step that has written runs. Split the work into several steps`,
      );
    this.#add(text, step);
    return at;
  }

  #add(text: string, step: string | undefined): void {
    const last = this.#chunks.at(-1);
    if (last !== undefined && last[2] === step) last[0] += text;
    else this.#chunks.push(step === undefined ? [text, 0] : [text, 0, step]);
    this.length += text.length;
  }

  #replace(chunks: readonly Chunk[]): void {
    [this.#chunks, this.length] = [[], 0];
    for (const [text, , step] of chunks) this.#add(text, step);
  }

  /** Keeps or removes the text of an attempt that has ended. Returns its position, if it has written any. */
  end(step: string, isKept: boolean): number | undefined {
    const chunks = this.#chunks;
    const first = chunks.findIndex((chunk) => chunk[2] === step);
    if (first < 0) return undefined;
    const at = chunks.slice(0, first).reduce((sum, [text]) => sum + text.length, 0);
    this.#replace(
      chunks.flatMap((chunk): Chunk[] => (chunk[2] !== step ? [chunk] : isKept ? [[chunk[0], 0]] : [])),
    );
    return at;
  }

  /** Removes as much final text as fills whole pages, and returns those. */
  takePages(): string[] {
    const length = Math.floor(this.#finalLength / STREAM_PAGE_LENGTH);
    if (length === 0) return [];
    const [[text] = [""], ...rest] = this.#chunks;
    this.#replace([[text.slice(length * STREAM_PAGE_LENGTH), 0], ...rest]);
    return Array.from({ length }, (_, n) => text.slice(n * STREAM_PAGE_LENGTH, (n + 1) * STREAM_PAGE_LENGTH));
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
