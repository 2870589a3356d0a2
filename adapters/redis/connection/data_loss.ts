/**
 * Notices a Redis that loses jobs, or that could.
 *
 * @module
 */
import type { RedisConnection } from "./connection.ts";
import type { RedisClient } from "./transport.ts";

/** A doubt lasts for this many checks, because a queue's claims also check only once in a period. */
const CHECKS_IN_DOUBT = 2;

/** The fields of `INFO` that concern evictions; `undefined` if they could not be read. */
export interface EvictionInfo {
  readonly policy: string | undefined;
  /** How many keys were evicted since the server started. */
  readonly evicted: number | undefined;
}

/**
 * Returns the sections of `INFO` that a script has read. If it could read none, as on Redis Cloud, returns the
 * reply to a plain `INFO`, or `""`. Never rejects.
 */
export async function orPlainInfo(client: RedisClient, verb: string, fromScript: string): Promise<string> {
  return fromScript || (await client.command(verb, "INFO").then(String, () => ""));
}

/** Reads the sections `stats` and `memory` of `INFO`. */
export function readEvictionInfo(info: string): EvictionInfo {
  const evicted = /^evicted_keys:(\d+)/m.exec(info)?.[1];
  return {
    policy: /^maxmemory_policy:(\S+)/m.exec(info)?.[1],
    evicted: evicted === undefined ? undefined : Number(evicted),
  };
}

/**
 * Returns why the queue must not be used, or `undefined` if it may be.
 *
 * @param evictedBefore the number of evicted keys when the queue was opened.
 */
export function evictionProblem(info: EvictionInfo, evictedBefore: number): string | undefined {
  if (info.policy !== undefined && info.policy !== "noeviction") {
    return (
      `Redis' maxmemory-policy is ${info.policy}, so it may delete jobs when its memory is full; ` +
      "set maxmemory-policy to noeviction, or accept the risk with ?onEvictions=ignore in the broker's URL, or that option"
    );
  }
  if (info.evicted !== undefined && info.evicted > evictedBefore) {
    return (
      `Redis evicted ${info.evicted - evictedBefore} keys (evicted_keys) since the queue was opened, and jobs may be among them; ` +
      "set maxmemory-policy to noeviction, give Redis more memory, check which jobs are missing, then restart"
    );
  }
  return undefined;
}

/** Returns the count to compare later ones with. A restarted server counts from 0 again. */
export function evictionBaseline(before: number, info: EvictionInfo): number {
  return Math.min(before, info.evicted ?? before);
}

/**
 * Returns a warning if Redis has no append-only file, as told by the section `persistence` of `INFO`. After a
 * restart from a snapshot, the newest jobs are missing, and nothing can notice that.
 */
export function restartWarning(persistence: string): string | undefined {
  if (!/^aof_enabled:0/m.test(persistence)) return undefined;
  return (
    "has no append-only file, so a crash or a restart silently loses the newest jobs; " +
    "set appendonly to yes, unless the data is kept in another way"
  );
}

/** Explains that the generation which the worker saw is gone. */
export const VANISHED =
  "the queue's keys were deleted or replaced (by a flush, an eviction, or a restart without persistence), and jobs may be lost; " +
  "find the cause, then restart to go on with the jobs that are there";

/**
 * True if Redis may evict keys, or has lately. Claims then replace the surveys, and decide whether to refuse.
 * Takes one request in `verifyEveryMs`, and never rejects.
 */
export async function mayEvict(connection: RedisConnection, client: RedisClient): Promise<boolean> {
  const { onEvictions, verifyEveryMs } = connection.options;
  const { at, evicted, doubts } = connection.evictionCheck;
  const now = performance.now();
  if (onEvictions === "ignore" || now - at < verifyEveryMs) return doubts > 0;
  const info = readEvictionInfo(await orPlainInfo(client, "survey", ""));
  const left = evictionProblem(info, evicted) === undefined ? doubts - 1 : CHECKS_IN_DOUBT;
  connection.evictionCheck = { at: now, evicted: info.evicted ?? evicted, doubts: left };
  return left > 0;
}
