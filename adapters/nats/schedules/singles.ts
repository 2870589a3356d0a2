/**
 * The records without a due time that commits write, or that new jobs bring. Each has its own subject, so its
 * cost does not depend on the others. It hides a record of the root that has its name.
 *
 * @module
 */
import type { QueueRecord } from "../../../src/broker.ts";
import { allEnded } from "../../kit/core.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import type { NatsQueueState } from "../queue_state.ts";
import type { StateEntry, StateStore } from "../state/store.ts";
import { fromToken, toToken } from "../streams/names.ts";

/** The key of the first characters of all their names. Other names, like those of schedules, need no lookup. */
const INITIALS = "initials";
const RECORD = "record";

/** Called after a record was read. Resolves to true if the record may be replaced or deleted. */
export type Fence = () => Promise<boolean>;

export class Singles {
  readonly #queue: NatsQueueState;
  readonly #api: JetStreamApi;
  readonly #initials: readonly string[];

  private constructor(queue: NatsQueueState, api: JetStreamApi, initials: readonly string[]) {
    this.#queue = queue;
    this.#api = api;
    this.#initials = initials;
  }

  /** Returns a reader for one call. */
  static async open(queue: NatsQueueState, api: JetStreamApi): Promise<Singles> {
    const entry = await queue.store.ifPermitted(api, () => queue.store.read<string[]>(api, INITIALS));
    return new Singles(queue, api, entry?.value ?? []);
  }

  /** Reads all in one round trip. */
  async read(names: readonly string[]): Promise<QueueRecord[]> {
    const { store, names: streams } = this.#queue;
    const subjects = this.possible(names).map((name) => store.subjectOf(keyOf(name.split(":"))));
    if (subjects.length === 0) return [];
    const reading = (await this.#api.newest(streams.state, subjects)).map(
      async (message) =>
        message &&
        ((await store.entryOf<QueueRecord>(this.#api, message)) ??
          store.read<QueueRecord>(this.#api, store.keyOf(message.subject))),
    );
    return (await Promise.all(reading)).flatMap((entry) => entry?.value ?? []);
  }

  /** Returns at least the names between these two, in any order. */
  async namesAround(after: string, before: string): Promise<string[]> {
    if (!this.#initials.some((initial) => initial >= after.charAt(0) && initial < before)) return [];
    // All names between `a:` and `a;` begin with `a:`.
    const shared = after.split(":").slice(0, -1);
    while (shared.length > 0 && before > `${shared.join(":")};`) shared.pop();
    const keys = await this.#queue.store.keys(this.#api, `${keyOf(shared)}.>`);
    return keys.map((key) => fromToken(key.slice(`${RECORD}._`.length).replaceAll("._", ":")));
  }

  /** Returns those of the names that a single may have. */
  possible(names: readonly string[]): string[] {
    return names.filter((name) => this.#initials.includes(name.charAt(0)));
  }
}

/** Returns the entries by name. Their texts are left out, because together they may not fit into memory. */
export async function singleEntries(
  store: StateStore,
  api: JetStreamApi,
  names: readonly string[],
): Promise<Map<string, StateEntry<QueueRecord>>> {
  const found = new Map<string, StateEntry<QueueRecord>>();
  const reading = names.map(async (name) => {
    const entry = await store.read<QueueRecord>(api, keyOf(name.split(":")));
    if (entry !== undefined) found.set(name, { ...entry, value: { ...entry.value, value: "" } });
  });
  await Promise.all(reading);
  return found;
}

/**
 * Writes records. Returns those that the fence has stopped.
 *
 * @param replaceable the entries that have passed the fence already, by name.
 */
export async function putSingles(
  { store }: NatsQueueState,
  api: JetStreamApi,
  records: readonly QueueRecord[],
  fence: Fence,
  replaceable?: ReadonlyMap<string, StateEntry<QueueRecord>>,
): Promise<QueueRecord[]> {
  if (records.length === 0) return [];
  const stopped: QueueRecord[] = [];
  const listing = listInitials(store, api, records);
  const writing = records.map((record) => {
    const { name, version, value } = record;
    const known = replaceable?.get(name);
    const put = async (old: unknown): Promise<QueueRecord | undefined> => {
      if (old === undefined || old === known?.value || (await fence())) return { name, version, value };
      stopped.push(record);
      return undefined;
    };
    return store.update(api, keyOf(name.split(":")), put, known ?? null);
  });
  await allEnded<unknown>([listing, ...writing]);
  return stopped;
}

/**
 * Writes the records that do not exist, and returns the entry for each of these objects. The others are
 * written again unchanged, so that a concurrent copy of the request cannot remove them by its entries.
 */
export async function addSingles(
  store: StateStore,
  api: JetStreamApi,
  records: readonly QueueRecord[],
): Promise<Map<QueueRecord | undefined, StateEntry<QueueRecord> | undefined>> {
  if (records.length === 0) return new Map();
  const writing = records.map((record) =>
    store.update<QueueRecord>(api, keyOf(record.name.split(":")), (old) => old ?? record, null),
  );
  await allEnded<unknown>([listInitials(store, api, records), ...writing]);
  return new Map((await Promise.all(writing)).map((entry) => [entry?.value, entry]));
}

function listInitials(
  store: StateStore,
  api: JetStreamApi,
  records: readonly QueueRecord[],
): Promise<unknown> {
  return store.update<string[]>(api, INITIALS, (known = []) => {
    const all = new Set([...known, ...records.map(({ name }) => name.charAt(0))]);
    return all.size > known.length ? [...all] : undefined;
  });
}

/** Each part of a name is a token, so that the server can list a range. A token must not be empty. */
function keyOf(parts: readonly string[]): string {
  return [RECORD, ...parts.map((part) => `_${toToken(part)}`)].join(".");
}
