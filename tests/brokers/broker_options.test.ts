/** Checks the errors for invalid options of each broker, as programs without types see them. */
import { describe, expect, test } from "bun:test";
import { nkeys } from "nats.ws";
import { MemoryBroker } from "../../adapters/memory.ts";
import { NatsBroker } from "../../adapters/nats/mod.ts";
import { PostgresBroker } from "../../adapters/postgres/mod.ts";
import { RabbitMqBroker } from "../../adapters/rabbitmq/mod.ts";
import { RedisBroker } from "../../adapters/redis/mod.ts";
import { bunSqlite } from "../../adapters/sqlite/bun_driver.ts";
import { SqliteBroker } from "../../adapters/sqlite/mod.ts";
import type { Broker } from "../../src/broker.ts";
import { InvalidOptionError } from "../../src/errors.ts";

const MAKE: Readonly<Record<string, (options: unknown) => unknown>> = {
  memory: (options) => new MemoryBroker(options as never),
  sqlite: (options) => new SqliteBroker(options as never),
  "sqlite's file": (options) => bunSqlite(options as never),
  redis: (options) => new RedisBroker(options as never),
  postgres: (options) => new PostgresBroker(options as never),
  nats: (options) => new NatsBroker(options as never),
  rabbitmq: (options) => new RabbitMqBroker(options as never),
};

const REDIS = { url: "https://host", token: "t" };
const NATS = { url: "wss://host" };
const now = () => 0;

const seedOf = (pair: { getSeed(): Uint8Array }) => new TextDecoder().decode(pair.getSeed());
const SEED = seedOf(nkeys.createUser());
/** A seed with one wrong letter. */
const MISTYPED = `${SEED.slice(0, 20)}${SEED[20] === "A" ? "B" : "A"}${SEED.slice(21)}`;
const ACCOUNT = seedOf(nkeys.createAccount());
const JWT = "eyJ0eXAiOiJKV1QifQ.e30.c2ln";

/** The text of a credentials file. */
function fileOf(jwt: string, seed: string): string {
  return `-----BEGIN NATS USER JWT-----\n${jwt}\n------END NATS USER JWT------\n\n*** IMPORTANT ***\n\n-----BEGIN USER NKEY SEED-----\n${seed}\n------END USER NKEY SEED------\n`;
}

/** The broker, its options, and a part of the error. */
const CASES: readonly (readonly [string, unknown, string])[] = [
  ["memory", {}, "now is undefined; give a function, as in () => performance.now()"],
  ["memory", { now: 5 }, "now is number"],
  ["memory", { now, wallNow: 5 }, "wallNow is number"],
  [
    "sqlite",
    { file: "jobs.db" },
    'database is missing. Pass bunSqlite({ file }) from "eddy/adapters/sqlite/bun" or nodeSqlite({ file }) from "eddy/adapters/sqlite/node"',
  ],
  ["sqlite", { database: "jobs.db" }, "database is not a driver. Pass bunSqlite({ file })"],
  ["sqlite", { database: null }, "database is not a driver. Pass bunSqlite({ file })"],
  ["sqlite", { database: bunSqlite({ file: "jobs.db" }), wallNow: 5 }, "wallNow is number"],
  ["postgres", {}, "client cannot run statements; give a client of postgres, pg, Bun.sql"],
  ["postgres", { client: () => [], schema: 'a"b' }, "schema must be small letters, digits and _"],
  ["postgres", { client: () => [], url: "x" }, "url"],
  ["sqlite's file", {}, "file is missing. Pass the path of a file"],
  ["sqlite's file", { file: 5 }, "file is 5. Pass the path of a file"],
  ["sqlite's file", { file: "a\0b" }, "Pass the path of a file"],
  ["redis", {}, "url is missing. Set UPSTASH_REDIS_REST_URL and UPSTASH_REDIS_REST_TOKEN, or the"],
  ["redis", { url: "", token: "" }, "url is empty. Set UPSTASH_REDIS_REST_URL"],
  ["redis", { url: 5, token: "t" }, "url is a number; give"],
  [
    "redis",
    { url: new URL("https://host"), token: "t" },
    "url is an object; give the REST address as a text",
  ],
  ["redis", { url: "redis://host", token: "t" }, "url is not an http(s) address"],
  ["redis", { url: "https://host" }, "token is missing. Set UPSTASH_REDIS_REST_URL"],
  ["redis", { url: "https://host", token: 5 }, "token is a number"],
  ["redis", { url: "https://host", token: "" }, "token is empty"],
  ["redis", { url: "https://host", token: "hush " }, "token has spaces or unprintable characters"],
  ["redis", { ...REDIS, redis: {} }, "redis is given together with url or token"],
  ["redis", { redis: 5 }, "redis is no @upstash/redis client with an address and a token"],
  ["redis", { redis: null }, "redis is no @upstash/redis client"],
  ["redis", { ...REDIS, prefix: 5 }, 'prefix is "5"'],
  ["redis", { ...REDIS, onWarning: "x" }, "onWarning is string"],
  ["rabbitmq", {}, "url is missing; give a URL, as in"],
  ["rabbitmq", { url: "http://hush" }, "url is malformed; give one as in"],
  ["nats", {}, "url is missing"],
  [
    "nats",
    { url: 5 },
    "url is a number; give the address of a WebSocket listener as a text, as in wss://host",
  ],
  [
    "nats",
    { url: new URL("wss://host") },
    "url is an object; give the address of a WebSocket listener as a text",
  ],
  ["nats", { url: [] }, "url is an empty array; give"],
  ["nats", { url: ["wss://host", 5] }, "one of url is a number; give"],
  ["nats", { url: "wss://host/#hush" }, "url has a fragment (#…)"],
  ["nats", { url: "https://host" }, "url is not a ws:// or wss:// address"],
  ["nats", { ...NATS, tokn: "hush" }, 'Unknown option "tokn" to use the NATS broker. Did you mean "token"?'],
  [
    "nats",
    { ...NATS, user: "ada", pass: "hush" },
    'Unknown option "pass" to use the NATS broker. Did you mean "password"?',
  ],
  [
    "nats",
    { ...NATS, reconnect: true },
    'Unknown option "reconnect" to use the NATS broker. Did you mean "reconnectMaxMs"?',
  ],
  ["nats", { ...NATS, now: 5 }, "now is number; give a function, as in () => performance.now()"],
  ["nats", { ...NATS, random: 5 }, "random is number; give a function, as in () => Math.random()"],
  ["nats", { ...NATS, sources: 5 }, "sources is a number. Pass an object with a source for each queue"],
  [
    "nats",
    { ...NATS, sources: { work: { stream: "S", consumer: "C", maxDeliver: 5 } } },
    'Unknown option "sources.work.maxDeliver" to use the NATS broker. Use one of stream, consumer',
  ],
  [
    "redis",
    { ...REDIS, retries: 5 },
    'Unknown option "retries" to use the Redis broker. Use one of redis, url, token,',
  ],
  [
    "memory",
    { now, random: now },
    'Unknown option "random" to use the memory broker. Use one of now, wallNow',
  ],
  [
    "sqlite",
    { database: bunSqlite({ file: "jobs.db" }), busyTimeoutMs: 5 },
    'Unknown option "busyTimeoutMs" to use SQLite. Use one of database, wallNow',
  ],
  [
    "sqlite's file",
    { file: "jobs.db", readonly: true },
    'Unknown option "readonly" to use SQLite. Use one of file, synchronous,',
  ],
  ["nats", { ...NATS, prefix: 5 }, "prefix is invalid"],
  ["nats", { ...NATS, sources: { work: null } }, "sources.work has no valid stream and consumer"],
  ["nats", { ...NATS, sources: { work: { stream: "S" } } }, "sources.work has no valid stream and consumer"],
  ["nats", { ...NATS, token: "hush\n" }, "token begins or ends with white space. Remove that"],
  ["nats", { ...NATS, user: "ada", password: "hush " }, "password begins or ends with white space"],
  ["nats", { ...NATS, nkeySeed: `${SEED}\n` }, "nkeySeed begins or ends with white space"],
  ["nats", { ...NATS, token: 5 }, "token is a number. Pass a text, or leave it out"],
  ["nats", { ...NATS, user: "ada", password: null }, "password is null. Pass a text"],
  ["nats", { ...NATS, credentials: "" }, "credentials is empty. Pass a value, or leave it out"],
  [
    "nats",
    { ...NATS, credentials: "hush" },
    "credentials has no JWT and seed. Pass the text of a credentials file, not its path",
  ],
  ["nats", { ...NATS, credentials: fileOf(JWT, "hush") }, "credentials has no JWT and seed"],
  ["nats", { ...NATS, nkeySeed: "hush" }, "nkeySeed is not the seed of a user's nkey, which begins"],
  ["nats", { ...NATS, nkeySeed: MISTYPED }, "nkeySeed is not the seed of a user's nkey"],
  ["nats", { ...NATS, nkeySeed: ACCOUNT }, "nkeySeed is not the seed of a user's nkey"],
  ["nats", { ...NATS, openWebSocket: "x" }, "openWebSocket is string"],
];

const LONGEST_MS = 2_147_483_647;
/**
 * The broker, its options, and an option that is used for a timer. Timers with longer times would fire at
 * once.
 */
const TIMERS: readonly (readonly [string, object, string])[] = [
  ["redis", REDIS, "watchSilenceMs"],
  ["nats", NATS, "connectTimeoutMs"],
  ["nats", NATS, "pingEveryMs"],
  ["nats", NATS, "reconnectMaxMs"],
];

/** The broker, its options, and a part of the error for a wrong number. */
const NUMBERS: readonly (readonly [string, object, string])[] = [
  ["sqlite's file", { file: "a", busyTimeoutMs: "5" }, "busyTimeoutMs is a string; give a whole"],
  ["sqlite's file", { file: "a", busyTimeoutMs: 0.5 }, "busyTimeoutMs is 0.5; give a whole"],
  ["redis", { ...REDIS, maxBodyBytes: "5" }, "maxBodyBytes is a string; give a whole number from 1"],
  ["redis", { ...REDIS, verifyEveryMs: 0 }, "verifyEveryMs is 0; give a whole number from 1 on"],
  ["nats", { ...NATS, connectTimeoutMs: "5" }, "connectTimeoutMs is a string; give a whole number"],
  ["nats", { ...NATS, replicas: 6 }, "replicas is 6; give a whole number from 1 to 5"],
];

function errorOf(broker: string, options: unknown): unknown {
  try {
    MAKE[broker]?.(options);
  } catch (error) {
    return error;
  }
  return undefined;
}

describe("invalid options of a broker", () => {
  for (const broker of Object.keys(MAKE)) {
    for (const [options, found] of [
      [undefined, "undefined"],
      [null, "null"],
      ["jobs", "string"],
    ] as const) {
      test(`${broker}: ${found}`, () => {
        const error = errorOf(broker, options);
        expect(error).toBeInstanceOf(InvalidOptionError);
        expect((error as Error).message).toMatch(/^Cannot use [a-zA-Z ]+: options is /);
        expect((error as Error).message).toContain(`options is ${found}; give an object, as in {`);
      });
    }
  }

  for (const [broker, options, words] of CASES) {
    test(`${broker}: ${words}`, () => {
      const error = errorOf(broker, options);
      expect(error).toBeInstanceOf(InvalidOptionError);
      expect((error as Error).message).toMatch(/^(Cannot use|Unknown option) /);
      expect((error as Error).message).toContain(words);
      for (const secret of ["hush", SEED, MISTYPED, ACCOUNT])
        expect((error as Error).message).not.toContain(secret);
    });
  }

  test("nats: valid logins are accepted", () => {
    const file = fileOf(JWT, SEED);
    for (const login of [
      { credentials: file },
      { credentials: file.replaceAll("\n", "\r\n") },
      { nkeySeed: SEED },
      { user: "ada", password: "" },
      { token: undefined },
    ]) {
      expect(errorOf("nats", { ...NATS, ...login })).toBeUndefined();
    }
  });

  for (const [broker, options, words] of NUMBERS) {
    test(`${broker}: ${words}`, () => {
      const error = errorOf(broker, options);
      expect(error).toBeInstanceOf(InvalidOptionError);
      expect((error as Error).message).toContain(words);
    });
  }

  test.each(TIMERS)("%s %o: %s must not exceed the longest timer", (broker, options, field) => {
    const error = errorOf(broker, { ...options, [field]: LONGEST_MS + 1 });
    expect(error).toBeInstanceOf(InvalidOptionError);
    expect((error as Error).message).toEndWith(
      `${field} is ${LONGEST_MS + 1}; give a whole number from 1 to ${LONGEST_MS}`,
    );
    expect(errorOf(broker, { ...options, [field]: LONGEST_MS })).toBeUndefined();
  });

  test.each(["memory", "sqlite", "redis", "nats"])(
    "%s: the times of a queue must not exceed the longest timer",
    (name) => {
      const options = {
        memory: { now },
        sqlite: { database: bunSqlite({ file: "a" }) },
        redis: REDIS,
        nats: NATS,
      };
      const broker = MAKE[name]?.(options[name as "memory"]) as Broker;
      const settings = { leaseMs: 30_000, requestTimeoutMs: 5_000, dedupeWindowMs: 60_000 };
      expect(() => broker.queue("q", { ...settings, requestTimeoutMs: LONGEST_MS + 1 })).toThrow(
        `requestTimeoutMs is ${LONGEST_MS + 1}; it must be at most ${LONGEST_MS}`,
      );
      expect(() => broker.queue("q", { ...settings, leaseMs: "5" as unknown as number })).toThrow(
        "leaseMs is a string; it must be",
      );
      broker.queue("q", { ...settings, requestTimeoutMs: LONGEST_MS, leaseMs: LONGEST_MS + 1 });
    },
  );
});
