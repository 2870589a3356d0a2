/**
 * The limits of single keys. They are rows of `eddy_records` under the negative number of their queue.
 * A row with an empty name marks a queue that has had one.
 *
 * @module
 */
import { type KeyLimit, type LimitedKey, MAX_LIMITED_KEYS } from "../../../src/broker.ts";
import type { Tables } from "../tables/statements.ts";
import { applyNewRate, callNext } from "./keys.ts";

/** See `BrokerQueue.limitKey`. */
export function limitKey(tables: Tables, key: string, limit: KeyLimit | undefined, now: number): boolean {
  const { sql, queue, state } = tables;
  if (sql.records.version.get(-queue, key) === undefined) {
    if (limit === undefined) return true;
    if (Number(sql.countKeyLimits.get(-queue)?.n) >= MAX_LIMITED_KEYS) return false;
  }
  if (!state.hasKeyLimits) sql.records.put.run(-queue, "", "", null, "");
  if (limit === undefined) sql.records.delete.run(-queue, key);
  else sql.records.put.run(-queue, key, "", null, JSON.stringify(limit));
  tables.reread();
  applyNewRate(tables, sql.pacedOfKey.all(queue, key), now);
  callNext(tables, key, now);
  tables.hasNews = true;
  return true;
}

export function limitedKeys({ sql, queue }: Tables): LimitedKey[] {
  return sql.keyLimits.all(-queue).map(({ name, value }) => ({ key: name, ...JSON.parse(String(value)) }));
}
