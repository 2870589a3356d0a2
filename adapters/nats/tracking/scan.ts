/**
 * Finds jobs that have no record, by reading their stream. The ids are remembered, so a connection reads each
 * message only once.
 *
 * @module
 */

import { batched, getMessage } from "../connection/batched_requests.ts";
import type { JetStreamApi, StoredMessage } from "../connection/jetstream_api.ts";
import { periodTails, SHORT_TAILS } from "../delayed/subjects.ts";
import { identifyStored } from "../messages/identity.ts";
import type { QueueNames } from "../streams/names.ts";
import { walk } from "../streams/walk.ts";

/** Of a stream with more messages, only the newest are read. */
export const MAX_SCANNED = 10_000;
/** Reading this many messages is as cheap as avoiding them. */
const FEW_MESSAGES = 32;
/** How many of the newest sequences are read before all others. Most lookups are for a new job. */
const NEWEST = [8, 1_000];
/** How often a search reads the messages that came meanwhile. A busy stream always has more. */
export const MAX_ROUNDS = 8;

/**
 * How much of a stream was read.
 *
 * - `part`: older messages are still unread.
 * - `whole`: all were read, but a job may have moved to the end meanwhile.
 * - `exact`: all were read, and no job can have been missed.
 */
type Coverage = "part" | "whole" | "exact";

interface Search {
  readonly id: string;
  /** The messages with this id that were read during the search. */
  readonly seen: StoredMessage[];
}

interface Scanned {
  readonly messages: readonly StoredMessage[];
  /** False if none was found, but the stream was too long to be sure. */
  readonly isCertain: boolean;
}

export class Scan {
  /** How many messages had left the stream by its last read. */
  removed = 0;
  readonly #names: QueueNames;
  readonly #stream: string;
  readonly #isForPlainJobs: boolean;
  readonly #sequences = new Map<string, Set<number>>();
  readonly #searches = new Set<Search>();
  #created = "";
  /** The range of the sequences that were read, without its end. */
  #from = 0;
  #to = 0;
  #reading: Promise<unknown> = Promise.resolve();

  /** @param isForPlainJobs true to pass over the subjects whose jobs all have records. */
  constructor(names: QueueNames, stream: string, isForPlainJobs = false) {
    this.#isForPlainJobs = isForPlainJobs;
    this.#names = names;
    this.#stream = stream;
  }

  /** Returns some messages of jobs with this id, if there are any that `accepts` accepts. */
  async find(
    api: JetStreamApi,
    id: string,
    accepts: (stored: StoredMessage) => boolean | Promise<boolean>,
  ): Promise<Scanned> {
    const accepted = async (messages: readonly StoredMessage[]): Promise<StoredMessage[]> => {
      const verdicts = await Promise.all(messages.map(accepts));
      return messages.filter((_, at) => verdicts[at]);
    };
    const search: Search = { id, seen: [] };
    const known = async (): Promise<StoredMessage[]> => {
      search.seen.length = 0;
      return accepted(await this.#load(api, id));
    };
    this.#searches.add(search);
    try {
      let messages = await known();
      let coverage: Coverage = "part";
      for (const count of [...NEWEST, Infinity]) {
        if (messages.length > 0 || coverage !== "part") break;
        coverage = await this.#readSerially(api, "", count);
        // The load below misses a job that has moved since it was seen.
        if (coverage === "exact" && search.seen.length > 0) coverage = "whole";
        messages = await known();
      }
      // A job that moves gets a new message at the end. That may be gone again before it can be loaded.
      for (let round = 0; messages.length === 0 && coverage === "whole" && round < MAX_ROUNDS; round += 1) {
        coverage = await this.#readSerially(api, "", Infinity);
        messages = await accepted(search.seen.splice(0));
      }
      return { messages, isCertain: coverage !== "part" || messages.length > 0 };
    } finally {
      this.#searches.delete(search);
    }
  }

  readonly #readSerially = batched<number, Coverage>(async (api, _, counts) => {
    const reading = this.#reading.then(() => this.#read(api, Math.max(...counts)));
    this.#reading = reading.catch(() => {});
    const coverage = await reading;
    return counts.map(() => coverage);
  });

  async #load(api: JetStreamApi, id: string): Promise<StoredMessage[]> {
    const sequences = this.#sequences.get(id) ?? new Set();
    const loading = [...sequences].map(async (seq) => {
      const stored = await getMessage(api, this.#stream, { seq });
      if (stored !== undefined && identifyStored(this.#names, stored).id === id) return [stored];
      sequences.delete(seq);
      return [];
    });
    return (await Promise.all(loading)).flat();
  }

  /** Reads the newest `count` sequences. */
  async #read(api: JetStreamApi, count: number): Promise<Coverage> {
    const { state, created } = await api.streamInfo(this.#stream);
    this.removed = state.last_seq - state.messages;
    if (state.messages === 0) return "exact";
    const end = state.last_seq + 1;
    const { filters, messages } = await this.#worthReading(api, state.messages);
    const isLong = messages > MAX_SCANNED;
    const from = Math.max(state.first_seq, end - (isLong ? Math.min(count, Math.max(...NEWEST)) : count));
    const isOutdated = created !== this.#created || end < this.#to || this.#sequences.size > 3 * MAX_SCANNED;
    if (isOutdated) this.#sequences.clear();
    if (isOutdated || (isLong && end - this.#to > MAX_SCANNED))
      [this.#created, this.#from, this.#to] = [created, end, end];
    const hasAllNewer = await this.#readRange(api, filters, this.#to, end);
    this.#to = end;
    const hasAllOlder = await this.#readRange(api, filters, from, this.#from);
    this.#from = Math.min(from, this.#from);
    return this.#from > state.first_seq ? "part" : hasAllNewer && hasAllOlder ? "exact" : "whole";
  }

  /** Returns the filters to read with, and how many of the stream's messages match them. */
  async #worthReading(api: JetStreamApi, all: number): Promise<{ filters: string[]; messages: number }> {
    if (!this.#isForPlainJobs || all <= FEW_MESSAGES) return { filters: [">"], messages: all };
    const { subject } = this.#names;
    const ready = ["", ".*", ".returned.*"].map((tail) => subject + tail);
    const delayed = [SHORT_TAILS, periodTails([], { kind: "plain" })].map((tail) => subject + tail);
    const counts = await Promise.all([
      ...ready.map(async (filter) => sumOf([...(await api.subjects(this.#stream, filter)).values()])),
      ...delayed.map((filter) => api.countSubjects(this.#stream, filter)),
    ]);
    const messages = sumOf(counts);
    const filters = [...ready, ...delayed].filter((_, at) => counts[at]);
    return { filters: all - messages <= FEW_MESSAGES && messages > FEW_MESSAGES ? [">"] : filters, messages };
  }

  /** Returns true if the range has no gaps, so that no job can have left it unseen. */
  async #readRange(
    api: JetStreamApi,
    filters: readonly string[],
    from: number,
    to: number,
  ): Promise<boolean> {
    if (from >= to) return true;
    return (
      sumOf(await Promise.all(filters.map((filter) => this.#readMatches(api, filter, from, to)))) ===
      to - from
    );
  }

  /** Returns how many messages of the range match. */
  async #readMatches(api: JetStreamApi, filter: string, from: number, to: number): Promise<number> {
    let inRange = 0;
    for await (const page of walk(api, this.#stream, filter, from)) {
      inRange += page.filter(({ sequence }) => sequence < to).length;
      for (const stored of page) {
        if (stored.subject.startsWith(`${this.#names.subject}.state.`)) continue;
        const { id } = identifyStored(this.#names, stored);
        this.#sequences.set(id, (this.#sequences.get(id) ?? new Set<number>()).add(stored.sequence));
        for (const search of this.#searches) if (search.id === id) search.seen.push(stored);
      }
      if (page.some(({ sequence }) => sequence >= to - 1)) break;
    }
    return inRange;
  }
}

function sumOf(counts: readonly number[]): number {
  return counts.reduce((sum, count) => sum + count, 0);
}
