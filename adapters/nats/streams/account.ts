/**
 * The limits of a NATS account.
 *
 * @module
 */
import type { AccountLimits } from "nats.ws";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import type { ResolvedNatsOptions } from "../options.ts";
import { CLUSTER_REPLICAS, defaultReplicas } from "./replicas.ts";

/** The limits for the streams that a broker creates. `Infinity` if there is none. */
export interface Account {
  /** The number of existing streams. */
  readonly streams: number;
  readonly maxStreams: number;
  /** The part of `maxBytes` that is used. */
  readonly bytes: number;
  /** The sum of the streams' `max_bytes`. */
  readonly reservedBytes: number;
  /** The most bytes of all streams together. */
  readonly maxBytes: number;
  readonly maxStreamBytes: number;
  /** True if the account has storage only for streams with one copy, as on small hosted plans. */
  readonly permitsOnlyOneCopy: boolean;
}

interface Usage {
  readonly streams: number;
  readonly storage: number;
  readonly memory: number;
  readonly reserved_storage: number;
  readonly reserved_memory: number;
  readonly limits: AccountLimits;
}

/** Returns the account's limits for streams with this storage and these replicas, or else the default ones. */
export async function readAccount(
  api: JetStreamApi,
  wishes: Pick<ResolvedNatsOptions, "storage" | "replicas">,
): Promise<Account> {
  const info = await api.ask<Usage & { readonly tiers?: Readonly<Record<string, Usage>> }>("INFO");
  const isFile = wishes.storage === "file";
  const storageOf = ({ limits }: Usage): number => (isFile ? limits.max_storage : limits.max_memory);
  const replicated = info.tiers?.[`R${CLUSTER_REPLICAS}`];
  const permitsOnlyOneCopy = info.tiers?.R1 !== undefined && !(replicated && storageOf(replicated));
  const replicas = wishes.replicas ?? (permitsOnlyOneCopy ? 1 : defaultReplicas(api.session));
  const tier = info.tiers?.[`R${replicas}`];
  const usage = tier ?? info;
  const { streams, limits } = usage;
  const bound = (limit: number): number => (limit > 0 ? limit : Number.POSITIVE_INFINITY);
  return {
    streams,
    maxStreams: bound(limits.max_streams),
    // The server counts each replica as used. A tier's limit is for one replica, and an account's for all.
    bytes: (isFile ? usage.storage : usage.memory) / replicas,
    reservedBytes: isFile ? usage.reserved_storage : usage.reserved_memory,
    maxBytes: bound(storageOf(usage)) / (tier ? 1 : replicas),
    maxStreamBytes: bound(isFile ? limits.storage_max_stream_bytes : limits.memory_max_stream_bytes),
    permitsOnlyOneCopy,
  };
}
