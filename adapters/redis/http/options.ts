/**
 * The options of the Redis broker for HTTP, and their checks.
 *
 * @module
 */

import type { Redis } from "@upstash/redis";
import * as v from "valibot";
import { options } from "../../kit/core.ts";
import { checkOptions, textThat, unchecked } from "../../kit/options.ts";
import { REDIS_BROKER, type RedisSettings, type ResolvedRedisOptions, SETTING_SCHEMAS } from "../settings.ts";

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

/** The parts of a client that hold its address and token. Its public types hide them. */
interface ClientInternals {
  readonly client?: { readonly baseUrl?: string; readonly headers?: { readonly authorization?: string } };
}

const SET_VARIABLES = "set UPSTASH_REDIS_REST_URL and UPSTASH_REDIS_REST_TOKEN";

const OPTIONS = v.pipe(
  options({
    redis: v.optional(
      v.custom(
        (redis) => accessOf(redis) !== undefined,
        `an @upstash/redis client with an address and a token; ${SET_VARIABLES}, or give url and token instead`,
      ),
    ),
    url: unchecked(),
    token: unchecked(),
    ...SETTING_SCHEMAS,
  }),
  v.check(
    ({ redis, url, token }) => redis === undefined || (url === undefined && token === undefined),
    "either redis, or url and token",
  ),
);

/** A missing or empty text is usually an unset variable. */
function given(what: string): v.GenericSchema<string> {
  const expected = `${what} as a text; ${SET_VARIABLES}, or the variables that you use instead`;
  return textThat((text) => text !== "", expected);
}

/** True if the token can be sent in a header. */
export function isRestToken(token: string): boolean {
  return /^[\x21-\x7e]+$/.test(token);
}

/** The address and the token, from the options or from their client. */
const ACCESS = options({
  url: v.pipe(
    given("the REST address"),
    v.check(
      (text) => !/^redis\S*:/i.test(text),
      "an http(s) address. For redis://, use RedisTcpBroker from eddy/adapters/redis/tcp on Bun, Node or Deno",
    ),
    v.check((text) => URL.canParse(text), "an http(s) address, such as https://host"),
    v.transform((text) => new URL(text)),
    v.check(({ protocol }) => /^https?:$/.test(protocol), "an http(s) address, such as https://host"),
    v.check(
      ({ username, password, search, hash }) => username + password + search + hash === "",
      "an address without credentials, a query or a fragment. Give the token as the option token",
    ),
    // Not the caller's text: that may end in a space or a bare `?`, and paths are appended.
    v.transform(({ origin, pathname }) => `${origin}${pathname}`.replace(/\/+$/, "")),
  ),
  token: v.pipe(
    given("the REST token"),
    v.check(isRestToken, "a token without spaces or unprintable characters"),
  ),
});

/**
 * Returns the options with their defaults.
 *
 * @throws {InvalidOptionError} when an option is unknown or invalid. The message shows no address or token.
 */
export function resolveRedisOptions(options: RedisBrokerOptions): ResolvedRedisOptions {
  const { redis, url, token, ...settings } = checkOptions(REDIS_BROKER, OPTIONS, options);
  const access = checkOptions(REDIS_BROKER, ACCESS, accessOf(redis) ?? { url, token });
  return Object.freeze({ ...settings, ...access });
}

/** Returns the address and the token of a client, or undefined if it lacks one. */
function accessOf(redis: unknown): { url: string; token: string } | undefined {
  const { baseUrl: url, headers } = (redis as ClientInternals | null | undefined)?.client ?? {};
  const token = /^Bearer (.+)$/.exec(headers?.authorization ?? "")?.[1];
  // The library turns a missing token into this text.
  return url && token !== undefined && token !== "undefined" ? { url, token } : undefined;
}
