/**
 * Checks for evictions while surveys replace a worker's claims. It only raises a doubt. The queues then send
 * claims again, which decide whether to refuse.
 *
 * @module
 */

import type { RedisConnection } from "./connection.ts";
import { evictionProblem, orPlainInfo, readEvictionInfo } from "./data_loss.ts";
import type { RedisClient } from "./transport.ts";

/** A doubt lasts for this many checks, because a queue's claims also check only once in a period. */
const CHECKS_IN_DOUBT = 2;

const lastChecks = new WeakMap<RedisConnection, { at: number; evicted: number; doubts: number }>();

/** True if Redis may evict keys, or has lately. Takes one request in `verifyEveryMs`, and never rejects. */
export async function mayEvict(connection: RedisConnection, client: RedisClient): Promise<boolean> {
  const { onEvictions, verifyEveryMs } = connection.options;
  const { at = -Infinity, evicted = 0, doubts = 0 } = lastChecks.get(connection) ?? {};
  const now = performance.now();
  if (onEvictions === "ignore" || now - at < verifyEveryMs) return doubts > 0;
  const info = readEvictionInfo(await orPlainInfo(client, "survey", ""));
  const left = evictionProblem(info, evicted) === undefined ? doubts - 1 : CHECKS_IN_DOUBT;
  lastChecks.set(connection, { at: now, evicted: info.evicted ?? evicted, doubts: left });
  return left > 0;
}
