/**
 * The options that the Redis brokers for HTTP and TCP share, with their defaults and checks.
 *
 * @module
 */
import * as v from "valibot";
import { callable, InvalidOptionError, milliseconds, oneOf, options, whole } from "../kit/core.ts";
import { checkOptions, textLike } from "../kit/options.ts";
import { warnOnConsole } from "../kit/warnings.ts";
import { type RedisSources, SOURCES_SCHEMA } from "./delivery/sources.ts";

export interface RedisSettings {
  /** The beginning of all keys: letters, digits and `_ . : -`. Default `eddy`. */
  readonly prefix?: string;
  /** Lists that other programs fill, by the names of the queues that take jobs from them. Default none. */
  readonly sources?: RedisSources;
  /**
   * The reaction if Redis may evict keys (its `maxmemory-policy` is not `noeviction`), or did so since the
   * queue was opened. `refuse`, the default, stops the worker. `ignore` goes on, and loses jobs when Redis
   * evicts them.
   */
  readonly onEvictions?: "refuse" | "ignore";
  /** How often a claim also checks for evictions, in milliseconds. Default 60,000. */
  readonly verifyEveryMs?: number;
  /**
   * How long a subscription may be silent before it is tested, in milliseconds. Default 60,000. If the server
   * sends signs of life, as the development gateway does every 2,000, a test follows as soon as two of them
   * are missing. With a cluster or sentinels, the default is 2,000.
   */
  readonly watchSilenceMs?: number;
  /** The largest body in bytes. Default 1,048,576. */
  readonly maxBodyBytes?: number;
  /** The largest request in bytes. A larger enqueue is sent in parts. Default 8,000,000. */
  readonly maxRequestBytes?: number;
  /** The most bytes of jobs in one claim. It returns at least one job. Default 4,000,000. */
  readonly maxReplyBytes?: number;
  /**
   * Called with each warning once, for example if Redis has no append-only file. Default: the `log` of
   * `createJobs`, or else `console.warn`.
   */
  readonly onWarning?: (text: string) => void;
}

export type ResolvedRedisOptions = Readonly<Required<RedisSettings>> & {
  readonly url: string;
  /** Tells logins apart: the REST token, or the user's name over TCP. */
  readonly token: string;
};

export const REDIS_BROKER = "the Redis broker";

/** The schema of each setting. */
export const SETTING_SCHEMAS = {
  prefix: v.nullish(textLike(/^[\w.:-]{1,100}$/, "1 to 100 of A-Z a-z 0-9 _ . : -"), "eddy"),
  sources: v.nullish(SOURCES_SCHEMA, {}),
  onEvictions: v.nullish(oneOf(["refuse", "ignore"]), "refuse"),
  verifyEveryMs: v.nullish(whole(1), 60_000),
  watchSilenceMs: v.nullish(milliseconds(1), 60_000),
  maxBodyBytes: v.nullish(whole(1), 1_048_576),
  maxRequestBytes: v.nullish(whole(1), 8_000_000),
  maxReplyBytes: v.nullish(whole(1), 4_000_000),
  onWarning: v.nullish(callable<(text: string) => void>(), () => warnOnConsole),
} satisfies Record<keyof RedisSettings, v.GenericSchema>;

export function resolveRedisSettings(settings: RedisSettings): Required<RedisSettings> {
  return checkOptions(REDIS_BROKER, options(SETTING_SCHEMAS), settings);
}

/** Returns the error for a URL that cannot be used, or for options that contradict it. */
export function unusableRedis(why: string): InvalidOptionError {
  return new InvalidOptionError(`Cannot use ${REDIS_BROKER}: ${why}`);
}
