/**
 * Finds jobs that have no record, by reading their stream. The ids are remembered, so a connection reads each
 * message only once.
 *
 * @module
 */
import type { Api, StoredMessage } from "../api.ts";
import { batched, getMessage } from "../batched.ts";
import { identifyStored } from "../identity.ts";
import type { QueueNames } from "../names.ts";
import { walk } from "../walk.ts";

/** Of a stream with more messages, only the newest are read. */
export const MOST_SCANNED = 10_000;
/** How many of the newest sequences are read before all others. Most lookups are for a new job. */
const NEWEST = [8, 1_000];

export interface Scanned {
  readonly messages: readonly StoredMessage[];
  /** False if none was found, but the stream was too long to be sure. */
  readonly isCertain: boolean;
}

export class Scan {
  readonly #names: QueueNames;
  readonly #stream: string;
  readonly #sequences = new Map<string, Set<number>>();
  #created = "";
  /** The range of the sequences that were read, without its end. */
  #from = 0;
  #to = 0;
  #reading: Promise<unknown> = Promise.resolve();

  constructor(names: QueueNames, stream: string) {
    this.#names = names;
    this.#stream = stream;
  }

  /** Returns some messages of jobs with this id, if there are any that `accepts` accepts. */
  async find(
    api: Api,
    id: string,
    accepts: (stored: StoredMessage) => boolean | Promise<boolean>,
  ): Promise<Scanned> {
    const known = async (): Promise<StoredMessage[]> => {
      const messages = await this.#load(api, id);
      const accepted = await Promise.all(messages.map(accepts));
      return messages.filter((_, at) => accepted[at]);
    };
    let messages = await known();
    let isWhole = false;
    for (const count of [...NEWEST, Infinity]) {
      if (messages.length > 0 || isWhole) break;
      isWhole = await this.#readInTurn(api, "", count);
      messages = await known();
    }
    // A retry may have moved the job to the end meanwhile.
    if (messages.length === 0 && isWhole) {
      await this.#readInTurn(api, "", Infinity);
      messages = await known();
    }
    return { messages, isCertain: isWhole || messages.length > 0 };
  }

  readonly #readInTurn = batched<number, boolean>(async (api, _, counts) => {
    const reading = this.#reading.then(() => this.#read(api, Math.max(...counts)));
    this.#reading = reading.catch(() => {});
    const isWhole = await reading;
    return counts.map(() => isWhole);
  });

  async #load(api: Api, id: string): Promise<StoredMessage[]> {
    const sequences = this.#sequences.get(id) ?? new Set();
    const loading = [...sequences].map(async (seq) => {
      const stored = await getMessage(api, this.#stream, { seq });
      if (stored !== undefined && identifyStored(this.#names, stored).id === id) return [stored];
      sequences.delete(seq);
      return [];
    });
    return (await Promise.all(loading)).flat();
  }

  /** Reads the newest `count` sequences. Returns true if the whole stream is known then. */
  async #read(api: Api, count: number): Promise<boolean> {
    const { state, created } = await api.streamInfo(this.#stream);
    if (state.messages === 0) return true;
    const end = state.last_seq + 1;
    const isLong = state.messages > MOST_SCANNED;
    const from = Math.max(state.first_seq, end - (isLong ? Math.min(count, Math.max(...NEWEST)) : count));
    const isOutdated = created !== this.#created || end < this.#to || this.#sequences.size > 3 * MOST_SCANNED;
    if (isOutdated) this.#sequences.clear();
    if (isOutdated || (isLong && end - this.#to > MOST_SCANNED))
      [this.#created, this.#from, this.#to] = [created, end, end];
    await this.#readRange(api, this.#to, end);
    this.#to = end;
    await this.#readRange(api, from, this.#from);
    this.#from = Math.min(from, this.#from);
    return this.#from <= state.first_seq;
  }

  async #readRange(api: Api, from: number, to: number): Promise<void> {
    if (from >= to) return;
    for await (const page of walk(api, this.#stream, ">", from)) {
      for (const stored of page) {
        if (stored.subject.startsWith(`${this.#names.subject}.state.`)) continue;
        const { id } = identifyStored(this.#names, stored);
        this.#sequences.set(id, (this.#sequences.get(id) ?? new Set<number>()).add(stored.sequence));
      }
      if (page.some(({ sequence }) => sequence >= to - 1)) return;
    }
  }
}
