/**
 * Reads and writes the shards of a queue's records. `root.ts` explains them.
 *
 * @module
 */
import { BrokerError } from "../../kit/core.ts";
import type { Api } from "../api.ts";
import { allEnded } from "../batched.ts";
import type { Entry, StateStore } from "../state/store.ts";
import { changedShards, type RecordsByName, type Root, recordsOf, type Shard } from "./root.ts";

/** A shard stays in memory if its values have at most this many characters. */
const MAX_CACHED_LENGTH = 64_000;

export class Shards {
  readonly #store: StateStore;
  readonly #cache = new Map<string, Entry<Shard>>();

  constructor(store: StateStore) {
    this.#store = store;
  }

  /** Returns the records of these shards, as of this root or a later one. */
  async read(api: Api, root: Root, numbers: readonly string[]): Promise<RecordsByName> {
    const lists = await Promise.all(
      [...new Set(numbers)].map(async (number) =>
        recordsOf(root, number, (await this.#load(api, root, number))?.value),
      ),
    );
    return new Map(lists.flat().map((record) => [record.name, record]));
  }

  /** Copies a root's changes to the shards. Any number of clients may do so at once. */
  async copy(api: Api, root: Root): Promise<void> {
    await allEnded(
      changedShards(root).map(async (number) => {
        const known = await this.#load(api, root, number);
        const next = { rootId: root.id, serial: root.serial, records: recordsOf(root, number, known?.value) };
        const change = (shard: Shard | undefined): Shard | undefined =>
          reaches(shard, root, root.serial) ? undefined : next;
        this.#remember(number, await this.#store.update(api, keyOf(number), change, known ?? null));
      }),
    );
  }

  async #load(api: Api, root: Root, number: string): Promise<Entry<Shard> | undefined> {
    const { copied = 0 } = root.heads[number] ?? {};
    if (copied === 0) return undefined;
    let entry = this.#cache.get(number);
    for (let reads = 0; !reaches(entry?.value, root, copied); reads += 1) {
      if (reads === 2) {
        const why = `the schedules at ${this.#store.subjectOf(keyOf(number))} were deleted`;
        const fix = `Purge ${this.#store.subjectOf("shared.records")} too, and set all schedules again`;
        throw new BrokerError("nats", api.verb, `Cannot ${api.verb}: ${why}. ${fix}`);
      }
      if (reads === 1) await this.#store.catchUp(api);
      entry = await this.#store.read<Shard>(api, keyOf(number));
      this.#remember(number, entry);
    }
    return entry;
  }

  #remember(number: string, entry: Entry<Shard> | undefined): void {
    const length = entry?.value.records.reduce((sum, { value }) => sum + value.length, 0) ?? 0;
    if (entry === undefined || length > MAX_CACHED_LENGTH) this.#cache.delete(number);
    else this.#cache.set(number, entry);
  }
}

function keyOf(number: string): string {
  return `records.${number}`;
}

/** True if a shard has a root's writes up to this serial. */
function reaches(shard: Shard | undefined, root: Root, serial: number): boolean {
  return shard?.rootId === root.id && shard.serial >= serial;
}
