/**
 * The last part of the storage, which producers leave to workers.
 *
 * Streams without a size share the storage of their account or server, and a job needs room before it frees
 * any. Nothing is stored for the reserve: each producer asks how much is used, and stops early. Of 2,000 kB,
 * the producers of all queues together fill 1,750 kB.
 *
 * @module
 */
import type { StreamConfig } from "nats.ws";
import { ignoreRejection } from "../../kit/core.ts";
import { type JetStreamApi, JetStreamError } from "../connection/jetstream_api.ts";
import { readAccount } from "../streams/account.ts";
import { FULL_STORAGE, type StorageLimit, StreamFullError } from "./refusal.ts";

const RESERVED_SHARE = 1 / 8;
const MAX_RESERVED_BYTES = 2 ** 28;
/** The share of the workers' room that one batch may take. Other workers and queues need it too. */
export const PART_SHARE = 1 / 8;
/** The first guesses of a server's limit: 512 MB and 8 GB. */
const ROOMY_LIMITS = [2 ** 29, 2 ** 33];
/** With this much room, the exact limit does not matter. */
const AMPLE_BYTES = 2 ** 27;
/** The server's limit is searched between these powers of two: 64 kB and 256 TB. */
const [LEAST_EXPONENT, MOST_EXPONENT] = [16, 48];
/** Each round trip of the search divides the range into this many parts. Four rounds come within 0.6 %. */
const PARTS = 8;
const ROUNDS = 4;
/** How long a search's result is used, in milliseconds. An operator may raise the limit at any time. */
const FOUND_MS = 1_000;
/** "insufficient memory resources available", and the same for storage. */
const EXCEEDS_LIMIT: ReadonlySet<number> = new Set([10028, 10047]);

export interface ProducerRoom {
  /** How many more bytes producers may store. */
  bytes: number;
  /** The error for more than that. Undefined if the server decides. */
  readonly refusal?: StreamFullError | undefined;
  /** Beyond that room, a worker writes about this many bytes at once. Undefined for any number. */
  readonly partBytes?: number;
}

/** Finds out how much of the storage is left to producers. */
export class Reserve {
  /** The server's limit, from the last search. */
  #found = { limit: 0, until: -Infinity };

  /** Returns the room outside the reserve, for a stream without a size. With much room, in one round trip. */
  async roomFor(api: JetStreamApi, config: StreamConfig): Promise<ProducerRoom> {
    const { session } = api;
    const isFound = session.now() < this.#found.until;
    // A cluster says neither what a node may store, nor what it has stored.
    const guesses = session.isClustered || isFound ? [] : ROOMY_LIMITS;
    const guessing = countReservable(api, config, guesses);
    ignoreRejection(guessing);
    const { storage, num_replicas: replicas } = config;
    const { bytes: used, reservedBytes, maxBytes } = await readAccount(api, { storage, replicas });
    if (maxBytes < Infinity) return roomBelow(api, "account", maxBytes, used);
    if (session.isClustered) return { bytes: Infinity };
    const { bytes } = roomBelow(api, "server", guesses[(await guessing) - 1] ?? 0, used);
    if (bytes >= AMPLE_BYTES) return { bytes };
    if (!isFound)
      this.#found = { limit: await findLimit(api, config, reservedBytes), until: session.now() + FOUND_MS };
    return roomBelow(api, "server", this.#found.limit, used);
  }
}

/** Returns a little less than the server's limit. `Infinity` if other accounts have reserved all of it. */
async function findLimit(api: JetStreamApi, config: StreamConfig, reservedBytes: number): Promise<number> {
  // nats-server 2.10 adds -1 for each stream without a size, and the sum can wrap around.
  const reserved = Number.isSafeInteger(reservedBytes) ? reservedBytes : 0;
  let [exponent, range] = [LEAST_EXPONENT, MOST_EXPONENT - LEAST_EXPONENT];
  for (let round = 0; round < ROUNDS; round += 1) {
    range /= PARTS;
    const sizes = Array.from({ length: PARTS - 1 }, (_, at) => 2 ** (exponent + (at + 1) * range) - reserved);
    exponent += range * (await countReservable(api, config, sizes));
  }
  return exponent === LEAST_EXPONENT ? Infinity : 2 ** exponent;
}

async function countReservable(api: JetStreamApi, config: StreamConfig, sizes: number[]): Promise<number> {
  const answers = await Promise.all(sizes.map((size) => couldReserve(api, config, size)));
  return answers.filter(Boolean).length;
}

/**
 * True if the server could reserve this many more bytes. It tells its limit only to the system account, but
 * checks a new stream's size before anything else. The subject is invalid, so no stream is created.
 */
async function couldReserve(
  api: JetStreamApi,
  { name, storage }: StreamConfig,
  bytes: number,
): Promise<boolean> {
  if (bytes < 1) return true;
  try {
    await api.ask(`STREAM.CREATE.${name}`, { name, storage, subjects: [".."], max_bytes: Math.floor(bytes) });
    return true;
  } catch (error) {
    if (!(error instanceof JetStreamError)) throw error;
    return !EXCEEDS_LIMIT.has(error.errCode);
  }
}

function roomBelow({ verb }: JetStreamApi, owner: StorageLimit, limit: number, used: number): ProducerRoom {
  const reserve = Math.min(limit * RESERVED_SHARE, MAX_RESERVED_BYTES);
  const { message, fix } = FULL_STORAGE[owner];
  const refusal = new StreamFullError(verb, owner, `the remaining room is for workers. ${message}. ${fix}`);
  return { bytes: limit - reserve - used, refusal, partBytes: reserve * PART_SHARE };
}
