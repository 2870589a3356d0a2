/**
 * The options of the Redis broker for HTTP, and their checks.
 *
 * @module
 */

import type { Redis } from "@upstash/redis";
import { assertKnownFields } from "../../src/util/validate.ts";
import { checkOptions, checkText } from "../kit/checks.ts";
import {
  type RedisSettings,
  type ResolvedRedisOptions,
  refusal,
  resolveSettings,
  SETTINGS,
  WHAT,
} from "./settings.ts";

/** An `@upstash/redis` client of any version and for any platform. */
export type UpstashRedis = Pick<Redis, "createScript">;

/** Give either `redis`, or `url` and `token`. */
export type RedisBrokerOptions = RedisSettings &
  (
    | {
        /** Your `@upstash/redis` client. Of its settings, only the address and the token are used. */
        readonly redis: UpstashRedis;
      }
    | {
        /** The REST address: `https://…` or `http://…`, without credentials. */
        readonly url: string;
        /** The REST token. */
        readonly token: string;
      }
  );

const OPTION_FIELDS: ReadonlySet<string> = new Set(["redis", "url", "token", ...SETTINGS]);

/**
 * Checks the options and fills in the defaults. Error messages contain neither the address nor the token.
 *
 * @throws {TypeError} when an option is unknown or has a wrong value.
 * @throws {RangeError} when a number is out of range.
 */
export function resolveRedisOptions(options: RedisBrokerOptions): ResolvedRedisOptions {
  checkOptions(WHAT, options, "{ url, token }");
  assertKnownFields("use the Redis broker", "", options, OPTION_FIELDS);
  const { url, token } = accessOf(options);
  return Object.freeze({ ...resolveSettings(options), url: checkUrl(url), token: checkToken(token) });
}

/** The parts of a client that hold its address and token. Its public types hide them. */
interface HttpClient {
  readonly baseUrl?: string;
  readonly headers?: { readonly authorization?: string };
}

/** Returns the address and token to use, which may still be anything if the caller has no types. */
function accessOf(options: { redis?: unknown; url?: unknown; token?: unknown }): {
  url: unknown;
  token: unknown;
} {
  const { redis, url, token } = options;
  if (redis === undefined) return { url, token };
  if (url !== undefined || token !== undefined) {
    throw refusal("redis is given together with url or token; give either redis, or url and token");
  }
  const http = (redis as { client?: HttpClient } | null)?.client;
  const bearer = /^Bearer (.+)$/.exec(http?.headers?.authorization ?? "")?.[1];
  // The library turns a missing token into this text.
  if (!http?.baseUrl || bearer === undefined || bearer === "undefined") {
    throw refusal(
      "redis is no @upstash/redis client with an address and a token; set UPSTASH_REDIS_REST_URL and UPSTASH_REDIS_REST_TOKEN, or give url and token instead",
    );
  }
  return { url: http.baseUrl, token: bearer };
}

/** Usually an unset variable. */
function assertGiven(name: string, value: unknown): void {
  if (value !== undefined && value !== "") return;
  throw refusal(
    `${name} is ${value === "" ? "empty" : "missing"}. Set UPSTASH_REDIS_REST_URL and UPSTASH_REDIS_REST_TOKEN, or the variables that you use instead`,
  );
}

function checkUrl(value: unknown): string {
  assertGiven("url", value);
  const text = checkText(WHAT, "url", value, "give the REST address as a text, as in https://host");
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url === undefined || (url.protocol !== "https:" && url.protocol !== "http:")) {
    const fix = url?.protocol.startsWith("redis")
      ? "for redis://, use RedisTcpBroker from eddy/adapters/redis/tcp on Bun, Node or Deno"
      : "give the REST address, as in https://host";
    throw refusal(`url is not an http(s) address; ${fix}`);
  }
  if (url.username !== "" || url.password !== "" || url.search !== "" || url.hash !== "") {
    throw refusal("url has credentials, a query or a fragment; give the token as the option token");
  }
  // Not the caller's text: that may end in a space or a bare `?`, and paths are appended.
  return `${url.origin}${url.pathname}`.replace(/\/+$/, "");
}

function checkToken(value: unknown): string {
  assertGiven("token", value);
  const token = checkText(WHAT, "token", value, "give the REST token");
  if (/^[\x21-\x7e]+$/.test(token)) return token;
  throw refusal("token has spaces or unprintable characters; give the REST token");
}
