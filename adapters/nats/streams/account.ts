/**
 * The limits of a NATS account.
 *
 * @module
 */
import type { AccountLimits } from "nats.ws";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import type { ResolvedNatsOptions } from "../options.ts";

/** The limits for the streams that a broker creates. `Infinity` if there is none. */
export interface Account {
  /** The number of existing streams. */
  readonly streams: number;
  readonly maxStreams: number;
  /** The part of `maxBytes` that is used. */
  readonly bytes: number;
  /** The most bytes of all streams together. */
  readonly maxBytes: number;
  readonly maxStreamBytes: number;
}

interface Usage {
  readonly streams: number;
  readonly storage: number;
  readonly memory: number;
  readonly limits: AccountLimits;
}

/** Returns the account's limits for streams with the broker's storage and replicas. */
export async function readAccount(
  api: JetStreamApi,
  { storage, replicas }: ResolvedNatsOptions,
): Promise<Account> {
  const info = await api.ask<Usage & { readonly tiers?: Readonly<Record<string, Usage>> }>("INFO");
  const tier = info.tiers?.[`R${replicas}`];
  const { streams, limits, ...used } = tier ?? info;
  const bound = (limit: number): number => (limit > 0 ? limit : Number.POSITIVE_INFINITY);
  const isFile = storage === "file";
  return {
    streams,
    maxStreams: bound(limits.max_streams),
    // The server counts each replica as used, but multiplies the limit of a tier by their number.
    bytes: (isFile ? used.storage : used.memory) / (tier ? replicas ** 2 : replicas),
    maxBytes: bound(isFile ? limits.max_storage : limits.max_memory) / replicas,
    maxStreamBytes: bound(isFile ? limits.storage_max_stream_bytes : limits.memory_max_stream_bytes),
  };
}
