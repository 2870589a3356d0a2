/**
 * Enqueues jobs from a stream of lines (NDJSON). Each line is one job's body, exactly as it is. A line that
 * cannot be enqueued is reported and left out. The other lines are not affected.
 *
 * @module
 */

import { type BodyFault, faultOf, joined, withoutSchema } from "../define/body.ts";
import type { EnqueueOptions } from "../define/enqueue_options.ts";
import type { QueueDefinition } from "../define/queue.ts";
import { BrokerError, EnqueueError } from "../errors.ts";
import type { Producer } from "./producer.ts";
import { sendSkippingInvalid } from "./skip_invalid.ts";
import { SPLIT_VALUE, SplitValues } from "./split_values.ts";
import { ID_TAKEN_REASON } from "./taken_ids.ts";

export interface AcceptedLine {
  /** The line's number, from 1. Blank lines count. */
  readonly line: number;
  /** Undefined if the broker failed after it had accepted the line. */
  readonly id: string | undefined;
  /** True if the queue had a job with this id already, so that this one was not added. */
  readonly duplicate: boolean;
}

export interface RejectedLine {
  readonly line: number;
  /**
   * `too-large`: longer than `maxBodyBytes`. `id-taken`: a job of another key holds its id. The others say
   * what is wrong with the body.
   */
  readonly code: "too-large" | "id-taken" | BodyFault["code"];
  /** Says why in a sentence that holds nothing of the line. */
  readonly reason: string;
}

/** Why the rest of the lines was not enqueued. */
export interface IngestFailure {
  readonly error: BrokerError | EnqueueError;
  /** It is unknown whether these lines are in the queue. */
  readonly uncertain: readonly number[];
  /** The first line that was not sent. */
  readonly unsentFrom: number;
}

/** The results of some lines. */
export interface IngestStep {
  readonly accepted: readonly AcceptedLine[];
  readonly rejected: readonly RejectedLine[];
  /** How many bytes of the input are done. */
  readonly doneBytes: number;
  /** Set in the last step when the broker failed. */
  readonly failed?: IngestFailure;
  /** The first line that was not read. Set in the last step when the input has more lines than `maxLines`. */
  readonly unreadFrom?: number;
}

export interface IngestOptions {
  readonly producer: Pick<Producer, "enqueueRaw">;
  readonly queue: QueueDefinition;
  /** The longest line, in bytes. */
  readonly maxBodyBytes: number;
  /** Follows the limit in the reason of a line that is too long. */
  readonly limitNote?: string;
  /** The number of the last line to take. By default all lines are taken. */
  readonly maxLines?: number;
  /**
   * Names the jobs: line N gets the id `IDS.N`. When a reply was lost, you can then send all lines again, and
   * only the missing ones are added. By default each job gets a new id.
   */
  readonly ids?: string | undefined;
  /** Options of every job. */
  readonly job?: Omit<EnqueueOptions, "id">;
}

/** Returns the id of a line's job if lines are named by {@linkcode IngestOptions.ids}. */
export function lineId(ids: string, line: number): string {
  return `${ids}.${line}`;
}

/**
 * Enqueues a stream of lines. Ends after a step that failed, and at the first line after `maxLines`.
 *
 * Each chunk's lines are enqueued before the next chunk is read. So the source is never read faster than the
 * broker takes jobs, and the lines of a slow source don't wait for a batch to fill.
 */
export function ingestLines(
  chunks: AsyncIterable<Uint8Array>,
  options: IngestOptions,
): AsyncGenerator<IngestStep> {
  return ingestSteps(linesOf(chunks, options.maxBodyBytes, options.maxLines), options);
}

/** Like {@linkcode ingestLines}, for input that is cut into lines already. */
export async function* ingestSteps(
  steps: AsyncIterable<Line[]>,
  options: IngestOptions,
): AsyncGenerator<IngestStep> {
  const { maxLines = Number.POSITIVE_INFINITY } = options;
  const split = options.queue.codec === "json" ? new SplitValues() : undefined;
  for await (const lines of steps) {
    const taken = lines.filter((line) => line.number <= maxLines);
    if (taken.length > 0) {
      const step = { ...(await enqueueLines(taken, options, split)), doneBytes: taken.at(-1)!.end };
      yield step;
      if (step.failed !== undefined) return;
    }
    if (taken.length < lines.length) {
      const doneBytes = taken.at(-1)?.end ?? 0;
      yield { accepted: [], rejected: [], doneBytes, unreadFrom: maxLines + 1 };
      return;
    }
  }
}

/** One step has at most so many lines, so that progress is reported within a large chunk too. */
export const LINES_A_STEP = 1_000;

/** Cuts chunks into lines, and yields up to {@linkcode LINES_A_STEP} of them at a time. */
export async function* linesOf(
  chunks: AsyncIterable<Uint8Array>,
  maxLineBytes: number,
  maxLines?: number,
): AsyncGenerator<Line[]> {
  const splitter = new LineSplitter(maxLineBytes, maxLines);
  for await (const chunk of chunks) {
    let lines: Line[] = [];
    for (const line of splitter.push(chunk)) {
      if (lines.push(line) < LINES_A_STEP) continue;
      yield lines;
      lines = [];
    }
    if (lines.length > 0) yield lines;
  }
  const last = splitter.end();
  if (last.length > 0) yield last;
}

async function enqueueLines(
  lines: readonly Line[],
  options: IngestOptions,
  split: SplitValues | undefined,
): Promise<Omit<IngestStep, "doneBytes">> {
  const { queue, ids, job, maxBodyBytes, limitNote = "" } = options;
  const rejected: RejectedLine[] = [];
  const jobs: { line: number; body: Uint8Array; id: string | undefined }[] = [];
  for (const { number: line, bytes } of lines) {
    const own = bytes && (await faultOf(queue, bytes));
    const fault = bytes && split?.isPart(bytes, own?.code !== "malformed") ? SPLIT_VALUE : own;
    if (bytes === undefined) {
      const reason = `The body is larger than ${maxBodyBytes} bytes${limitNote}`;
      rejected.push({ line, code: "too-large", reason });
    } else if (fault !== undefined) {
      rejected.push({ line, code: fault.code, reason: fault.reason });
    } else {
      jobs.push({ line, body: bytes, id: ids === undefined ? undefined : lineId(ids, line) });
    }
  }
  try {
    const enqueued = await sendSkippingInvalid(
      jobs,
      (left) =>
        options.producer.enqueueRaw(
          withoutSchema(queue),
          left.map(({ body, id }) => ({ ...job, body, id })),
        ),
      ({ line }, reason) => rejected.push({ line, code: "mismatch", reason }),
      ({ line }) => rejected.push({ line, code: "id-taken", reason: ID_TAKEN_REASON }),
    );
    rejected.sort((a, b) => a.line - b.line);
    return { accepted: enqueued.map((one, i) => ({ line: jobs[i]!.line, ...one })), rejected };
  } catch (error) {
    if (!(error instanceof EnqueueError || error instanceof BrokerError)) throw error;
    // A BrokerError means that nothing was enqueued.
    const { accepted: taken, uncertain: unsure } =
      error instanceof EnqueueError ? error : { accepted: 0, uncertain: 0 };
    const nextLine = lines.at(-1)!.number + 1;
    return {
      // The ids that the producer chose are lost with the reply.
      accepted: jobs.slice(0, taken).map(({ line, id }) => ({ line, id, duplicate: false })),
      rejected,
      failed: {
        error,
        uncertain: jobs.slice(taken, taken + unsure).map(({ line }) => line),
        unsentFrom: jobs[taken + unsure]?.line ?? nextLine,
      },
    };
  }
}

export interface Line {
  /** From 1. Blank lines count. */
  readonly number: number;
  /**
   * Undefined if the line is longer than allowed. May share the chunk's memory, so use it before the next
   * chunk is read.
   */
  readonly bytes: Uint8Array | undefined;
  /** How many bytes of the input end with this line. */
  readonly end: number;
}

const NEWLINE = 0x0a;
const RETURN = 0x0d;
const BYTE_ORDER_MARK = [0xef, 0xbb, 0xbf];

/**
 * Cuts chunks into lines at each `\n`. Removes a `\r` before it, and a byte order mark at the very start.
 * Never holds more than one line of `maxLineBytes`. Skips blank lines, but not beyond `maxLines`, or a
 * request of blank lines would be read to its end.
 */
export class LineSplitter {
  readonly #maxLineBytes: number;
  readonly #maxLines: number;
  #parts: Uint8Array[] = [];
  #size = 0;
  #number = 1;
  /** The bytes of the input up to the next line. */
  #start = 0;

  constructor(maxLineBytes: number, maxLines = Number.POSITIVE_INFINITY) {
    this.#maxLines = maxLines;
    this.#maxLineBytes = maxLineBytes;
  }

  /** Yields the lines that end in this chunk. */
  *push(chunk: Uint8Array): Generator<Line> {
    let from = 0;
    for (let to = chunk.indexOf(NEWLINE); to >= 0; to = chunk.indexOf(NEWLINE, from)) {
      // A view of each blank line would cost far more than its bytes.
      if (this.#size === 0 && this.#isSkipped(chunk, from, to)) this.#advance(to - from);
      else {
        this.#keep(chunk.subarray(from, to));
        yield* this.#finish();
      }
      from = to + 1;
    }
    // A copy, since the reader may reuse the chunk's memory.
    if (from < chunk.byteLength) this.#keep(new Uint8Array(chunk.subarray(from)));
  }

  /** Returns the last line if the input ended without a newline. */
  end(): Line[] {
    return this.#size > 0 ? this.#finish() : [];
  }

  get #isTooLong(): boolean {
    // A "\r" does not count, nor does a byte order mark on line 1.
    return this.#size > this.#maxLineBytes + (this.#number === 1 ? 4 : 1);
  }

  #keep(part: Uint8Array): void {
    this.#size += part.byteLength;
    if (this.#isTooLong) this.#parts = [];
    else if (part.byteLength > 0) this.#parts.push(part);
  }

  #finish(): Line[] {
    const bytes = this.#isTooLong ? undefined : trimmed(joined(this.#parts, this.#size), this.#number === 1);
    const fits = bytes !== undefined && bytes.byteLength <= this.#maxLineBytes;
    const isSkipped = fits && this.#isSkipped(bytes, 0, bytes.byteLength);
    const number = this.#number;
    this.#advance(this.#size);
    this.#parts = [];
    this.#size = 0;
    return isSkipped ? [] : [{ number, bytes: fits ? bytes : undefined, end: this.#start }];
  }

  #isSkipped(bytes: Uint8Array, from: number, to: number): boolean {
    if (this.#number > this.#maxLines || to - from > this.#maxLineBytes) return false;
    for (let at = from; at < to; at += 1)
      if (bytes[at] !== 0x20 && bytes[at] !== 0x09 && bytes[at] !== RETURN) return false;
    return true;
  }

  #advance(lineBytes: number): void {
    this.#start += lineBytes + 1;
    this.#number += 1;
  }
}

function trimmed(line: Uint8Array, isFirst: boolean): Uint8Array {
  const from = isFirst && BYTE_ORDER_MARK.every((byte, i) => line[i] === byte) ? 3 : 0;
  const to = line.at(-1) === RETURN ? line.byteLength - 1 : line.byteLength;
  return line.subarray(from, Math.max(from, to));
}
