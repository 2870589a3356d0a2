/**
 * A running job's output: the text of its saved steps, and the text that this run writes around them.
 *
 * Each run writes the text outside saved steps again. While that equals the text of the run before, nothing
 * changes. Otherwise it replaces that text in place.
 *
 * @module
 */
import type { Verdict } from "../../broker.ts";
import { TooLargeError } from "../../errors.ts";
import { type Chunk, isFinal, type OutputEdit, type StepRecord } from "../saved.ts";
import { MAX_OUTPUT } from "./chunks.ts";

/** The characters that a stored chunk adds to its text and its step's key. */
const CHUNK_OVERHEAD = 10;

/** See {@linkcode Chunk}. Readers see `text`, and then `expected`. */
interface Part {
  text: string;
  /** Text of an earlier run that this run has not written again. */
  expected: string;
  readonly after: number;
  readonly step: string | undefined;
  /** A replay gets to this part when the step with this `order` has returned. */
  readonly reachedAfter: number;
}

export class Output {
  readonly #parts: Part[];
  /** The parts with expected text. */
  readonly #open: Set<Part>;
  readonly #records: ReadonlyMap<string, StepRecord>;
  readonly #changed: (at: number, isAppended: boolean) => void;
  #length = 0;
  /** The characters that count against the limit. */
  #size = 0;

  /** @param changed receives the position of the first character that a change affects. */
  constructor(
    chunks: readonly Chunk[],
    records: ReadonlyMap<string, StepRecord>,
    changed: (at: number, isAppended: boolean) => void,
  ) {
    this.#records = records;
    this.#changed = changed;
    this.#parts = chunks.map(([text, after, step]) => {
      const order = this.#savedOrder(step);
      this.#length += text.length;
      if (order === undefined) return { text: "", expected: text, after, step, reachedAfter: after };
      this.#size += text.length + overheadOf(step);
      return { text, expected: "", after, step, reachedAfter: order };
    });
    this.#open = new Set(this.#parts.filter(({ expected }) => expected !== ""));
  }

  /**
   * @param makeRoom receives the part of the chunk that is new, and may refuse it by throwing.
   * @throws {TooLargeError} if the output has no room for the text.
   */
  write([text, after, step]: Chunk, makeRoom: (added: Chunk) => void): void {
    if (this.#size + text.length > MAX_OUTPUT + CHUNK_OVERHEAD) {
      throw new TooLargeError(
        `Cannot write more text: job.write takes ${MAX_OUTPUT} characters per job. Store the text elsewhere and return a reference to it`,
      );
    }
    const rest = this.#skipRepeated(text, after, step);
    if (rest === "") return;
    for (const one of this.#open) if (one.after <= after) this.#dropExpected(one);
    makeRoom([rest, after, step]);
    const index = this.#parts.findLastIndex((one) => one.text !== "" && one.reachedAfter <= after);
    let part = this.#parts[index];
    if (part?.after !== after || part.step !== step) {
      part = { text: "", expected: "", after, step, reachedAfter: after };
      this.#parts.splice(index + 1, 0, part);
    }
    const at = this.#endOf(part);
    this.#changed(at, at === this.#length);
    this.#extend(part, rest);
    this.#length += rest.length;
  }

  /** Returns the end of the text, which no earlier run has written here. */
  #skipRepeated(text: string, after: number, step: string | undefined): string {
    let rest = text;
    for (const part of this.#open) {
      if (rest === "" || part.after > after) break;
      if (part.after !== after || part.step !== step) continue;
      const repeated = rest.slice(0, part.expected.length);
      if (!part.expected.startsWith(repeated)) break;
      this.#extend(part, repeated);
      part.expected = part.expected.slice(repeated.length);
      rest = rest.slice(repeated.length);
      if (part.expected === "") this.#open.delete(part);
    }
    return rest;
  }

  /** Call when a step's function has ended. The text of a failed step is dropped. */
  stepEnded(key: string, hasFailed: boolean): void {
    for (const part of hasFailed ? this.#parts : this.#open) {
      if (part.step !== key) continue;
      if (hasFailed) this.#drop(part);
      else this.#dropExpected(part);
    }
  }

  /** Call with the run's verdict. A failed attempt loses the text behind the job's last step. */
  runEnded(verdict: Verdict, lastOrder: number): void {
    if (verdict.kind === "ack") for (const part of this.#open) this.#dropExpected(part);
    if (verdict.kind !== "retry" || verdict.isFree) return;
    for (const part of this.#parts) if (part.after >= lastOrder) this.#drop(part);
  }

  /** Returns the edit that writes everything behind the first `at` characters. */
  editFrom(at: number): OutputEdit {
    const chunks: Chunk[] = [];
    let start = 0;
    for (const { text, expected, after, step } of this.#parts) {
      const rest = (text + expected).slice(Math.max(0, at - start));
      if (rest !== "") chunks.push(step === undefined ? [rest, after] : [rest, after, step]);
      start += text.length + expected.length;
    }
    return { at, chunks };
  }

  #extend(part: Part, text: string): void {
    this.#size += text.length + (part.text === "" ? overheadOf(part.step) : 0);
    part.text += text;
  }

  #drop(part: Part): void {
    if (part.text !== "") this.#size -= part.text.length + overheadOf(part.step);
    part.expected = part.text + part.expected;
    part.text = "";
    this.#dropExpected(part);
  }

  #dropExpected(part: Part): void {
    if (part.expected === "") return;
    this.#length -= part.expected.length;
    part.expected = "";
    this.#open.delete(part);
    this.#changed(this.#endOf(part), false);
  }

  /** Returns the position behind a part, which is usually the last one. */
  #endOf(part: Part): number {
    const later = this.#parts.slice(this.#parts.lastIndexOf(part) + 1);
    return later.reduce((end, { text, expected }) => end - text.length - expected.length, this.#length);
  }

  /** Returns the `order` of a step that does not run again. */
  #savedOrder(key: string | undefined): number | undefined {
    const record = key === undefined ? undefined : this.#records.get(key);
    return record !== undefined && isFinal(record) ? record.order : undefined;
  }
}

function overheadOf(step = ""): number {
  return CHUNK_OVERHEAD + step.length;
}
