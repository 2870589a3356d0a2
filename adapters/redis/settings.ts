/**
 * The options that the Redis brokers for HTTP and TCP share, with their defaults and checks.
 *
 * @module
 */
import { InvalidOptionError } from "../../src/errors.ts";
import { checkFunction, checkTimerMs, checkWhole } from "../kit/checks.ts";
import { checkSources, type RedisSources } from "./sources.ts";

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
  /** Called with each warning once, for example if Redis has no append-only file. Default: `console.warn`. */
  readonly onWarning?: (text: string) => void;
}

export type ResolvedRedisOptions = Readonly<Required<RedisSettings>> & {
  readonly url: string;
  /** Tells logins apart: the REST token, or the user's name over TCP. */
  readonly token: string;
};

export const WHAT = "the Redis broker";
const PREFIX = /^[A-Za-z0-9_.:-]{1,100}$/;

export const SETTINGS: readonly (keyof RedisSettings)[] = [
  "prefix",
  "sources",
  "onEvictions",
  "verifyEveryMs",
  "watchSilenceMs",
  "maxBodyBytes",
  "maxRequestBytes",
  "maxReplyBytes",
  "onWarning",
];

export function resolveSettings(options: RedisSettings): Required<RedisSettings> {
  const prefix = options.prefix ?? "eddy";
  if (typeof prefix !== "string" || !PREFIX.test(prefix)) {
    throw refusal(
      `prefix is ${JSON.stringify(String(prefix).slice(0, 60))}; use 1 to 100 of A-Z a-z 0-9 _ . : -`,
    );
  }
  const onEvictions = options.onEvictions ?? "refuse";
  if (onEvictions !== "refuse" && onEvictions !== "ignore") {
    throw refusal('onEvictions is neither "refuse" nor "ignore"');
  }
  const onWarning = options.onWarning ?? ((text) => console.warn(text));
  checkFunction(WHAT, "onWarning", onWarning, "(text) => console.warn(text)");
  return {
    prefix,
    sources: checkSources(options.sources ?? {}),
    onEvictions,
    verifyEveryMs: checkWhole(WHAT, "verifyEveryMs", options.verifyEveryMs ?? 60_000, 1),
    watchSilenceMs: checkTimerMs(WHAT, "watchSilenceMs", options.watchSilenceMs ?? 60_000),
    maxBodyBytes: checkWhole(WHAT, "maxBodyBytes", options.maxBodyBytes ?? 1_048_576, 1),
    maxRequestBytes: checkWhole(WHAT, "maxRequestBytes", options.maxRequestBytes ?? 8_000_000, 1),
    maxReplyBytes: checkWhole(WHAT, "maxReplyBytes", options.maxReplyBytes ?? 4_000_000, 1),
    onWarning,
  };
}

export function refusal(why: string): TypeError {
  return new InvalidOptionError(`Cannot use ${WHAT}: ${why}`);
}
