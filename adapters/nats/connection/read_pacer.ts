/**
 * Limits the bytes that a connection's reads of stored messages can have in flight. The server cuts a
 * connection that has more than 64 MB to receive.
 *
 * A reply's size is unknown until it arrives, and earlier replies say nothing about it. But no message exceeds
 * `max_payload`, and different messages together do not exceed their stream. So with a `max_payload` of 1 MB,
 * a stream of 100 MB gets 36 reads at a time, and a stream of 10 MB gets any number.
 *
 * @module
 */
import type { StreamInfo } from "nats.ws";

/** As base64, this is 48 MB. The other 16 MB are for the jobs that a worker claims. */
const MAX_BYTES = 36 * 1_048_576;
/** How long a stream's size is trusted, in milliseconds. The stream may grow meanwhile. */
const SIZE_AGE_MS = 1_000;
/** So few reads of a stream are not worth a request for its size. Otherwise each idle queue would make one. */
const FEW_READS = 4;
/** A queue's state has many entries of up to this many bytes. Lookups by key count only what exceeds them. */
const USUAL_ENTRY_BYTES = 1_024;

export type MessageQuery = { seq: number; next_by_subj?: string } | { last_by_subj: string };

/** The reads of one stream. */
class StreamReads {
  /** The number of reads in flight, by the subject or else the sequence that they ask for. */
  readonly #open = new Map<string | number, number>();
  #count = 0;
  #sequences = 0;
  size = { bytes: Infinity, lookupBytes: Infinity, readAt: -Infinity };
  measuring: Promise<unknown> | undefined;

  change(query: MessageQuery, by: 1 | -1): void {
    const key = "last_by_subj" in query ? query.last_by_subj : (query.next_by_subj ?? query.seq);
    const count = (this.#open.get(key) ?? 0) + by;
    if (count === 0) this.#open.delete(key);
    else this.#open.set(key, count);
    this.#count += by;
    if (typeof key === "number" && count === Math.max(0, by)) this.#sequences += by;
  }

  /** Returns the most bytes that the replies can have. Reads with the same key can return the same message. */
  maxBytes(maxPayload: number): number {
    const { bytes, lookupBytes } = this.size;
    if (bytes === Infinity && this.#count <= FEW_READS) return 0;
    const lookups = Math.min((this.#open.size - this.#sequences) * maxPayload, lookupBytes);
    const repeats = this.#count - this.#open.size;
    return Math.min(this.#sequences * maxPayload + lookups, bytes) + repeats * Math.min(maxPayload, bytes);
  }
}

export class ReadPacer {
  readonly #connection: { readonly maxPayload: number; readonly now: () => number };
  readonly #streams = new Map<string, StreamReads>();
  /** The calls that wait for room, oldest first. Each returns true once it has some. */
  readonly #waiting: (() => boolean)[] = [];
  /** The most bytes that all replies in flight can have, by stream. */
  readonly #inFlight = new Map<StreamReads, number>();

  constructor(connection: { readonly maxPayload: number; readonly now: () => number }) {
    this.#connection = connection;
  }

  /** Call with each description of a stream that arrives, or without one if the stream does not exist. */
  noteSize(stream: string, info: StreamInfo | undefined): void {
    const { bytes = 0, messages = 0 } = info?.state ?? {};
    const usualBytes = info?.config.max_msgs_per_subject === 1 ? messages * USUAL_ENTRY_BYTES : 0;
    const reads = this.#of(stream);
    reads.size = { bytes, lookupBytes: Math.max(0, bytes - usualBytes), readAt: this.#connection.now() };
  }

  /**
   * Waits for room, and passes as many of the first queries to `send` as fit, at least one.
   *
   * @param measure asks for the stream's size. Called only if not all queries fit.
   * @param guessedBytes the size to assume for each reply, if the caller can recover from a cut connection.
   */
  async read<T>(
    stream: string,
    queries: readonly MessageQuery[],
    send: (some: readonly MessageQuery[]) => Promise<T>,
    measure: () => Promise<unknown>,
    guessedBytes = Infinity,
  ): Promise<T> {
    const reads = this.#of(stream);
    let some = this.#waiting.length === 0 ? this.#take(reads, queries, guessedBytes) : [];
    if (some.length < queries.length && this.#isOutdated(reads)) {
      // A failure is ignored, because without a size the reads only take longer.
      reads.measuring ??= measure()
        .catch(() => {})
        .then(() => {
          reads.measuring = undefined;
          this.#wake();
        });
    }
    if (some.length === 0) {
      const { promise, resolve } = Promise.withResolvers<void>();
      this.#waiting.push(() => {
        some = this.#take(reads, queries, guessedBytes);
        if (some.length > 0) resolve();
        return some.length > 0;
      });
      await promise;
    }
    try {
      return (await Promise.all([send(some), some.length < queries.length && reads.measuring]))[0];
    } finally {
      for (const query of some) reads.change(query, -1);
      this.#count(reads);
      this.#wake();
    }
  }

  #of(stream: string): StreamReads {
    const reads = this.#streams.get(stream) ?? new StreamReads();
    this.#streams.set(stream, reads);
    return reads;
  }

  #isOutdated({ size }: StreamReads): boolean {
    return this.#connection.now() - size.readAt > SIZE_AGE_MS;
  }

  #take(reads: StreamReads, queries: readonly MessageQuery[], guessedBytes: number): readonly MessageQuery[] {
    if (this.#isOutdated(reads)) reads.size = { ...reads.size, bytes: Infinity, lookupBytes: Infinity };
    let room = MAX_BYTES;
    for (const [other, bytes] of this.#inFlight) if (other !== reads) room -= bytes;
    const guessed = Math.floor((room - (this.#inFlight.get(reads) ?? 0)) / guessedBytes);
    const atLeast = Math.max(guessed, this.#inFlight.size === 0 ? 1 : 0);
    let count = 0;
    for (const query of queries) {
      reads.change(query, 1);
      if (count >= atLeast && reads.maxBytes(this.#connection.maxPayload) > room) {
        reads.change(query, -1);
        break;
      }
      count += 1;
    }
    this.#count(reads);
    return queries.slice(0, count);
  }

  #count(reads: StreamReads): void {
    const bytes = reads.maxBytes(this.#connection.maxPayload);
    if (bytes === 0) this.#inFlight.delete(reads);
    else this.#inFlight.set(reads, bytes);
  }

  #wake(): void {
    while (this.#waiting[0]?.()) this.#waiting.shift();
  }
}
