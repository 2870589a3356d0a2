/**
 * A model of Hyperdrive's query cache, after Cloudflare's documentation. It tells reads from writes by their
 * text, so it does not know that a function of the database's user writes.
 *
 * @module
 */
import { type PostgresClient, type PostgresQuery, queryFunctionOf } from "../../adapters/postgres/client.ts";

const UNCACHEABLE = /\b(?:NOW|TIMEOFDAY|RANDOM|LASTVAL|TXID_CURRENT)\(\)|\bCURRENT_(?:DATE|TIME)/;

/** Returns a client that answers a repeated `select` from its cache. Nothing expires. */
export function withHyperdriveCache(client: PostgresClient): PostgresQuery {
  const query = queryFunctionOf(client);
  const cache = new Map<string, Awaited<ReturnType<PostgresQuery>>>();
  return async (text, params) => {
    if (!/^\s*select\b/i.test(text) || UNCACHEABLE.test(text)) return query(text, params);
    const key = JSON.stringify([text, params]);
    const reply = cache.get(key) ?? (await query(text, params));
    cache.set(key, reply);
    return reply;
  };
}
