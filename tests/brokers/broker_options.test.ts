/** Checks the errors for invalid options of each broker, as programs without types see them. */
import { describe, expect, test } from "bun:test";
import { Redis } from "@upstash/redis";
import { nkeys } from "nats.ws";
import { MemoryBroker } from "../../adapters/memory.ts";
import { NatsBroker } from "../../adapters/nats/mod.ts";
import { PostgresBroker } from "../../adapters/postgres/mod.ts";
import { RabbitMqBroker } from "../../adapters/rabbitmq/mod.ts";
import { RedisBroker } from "../../adapters/redis/mod.ts";
import { RedisTcpBroker } from "../../adapters/redis/tcp/mod.ts";
import { bunSqlite } from "../../adapters/sqlite/bun_driver.ts";
import { SqliteBroker } from "../../adapters/sqlite/mod.ts";
import type { Broker } from "../../src/broker.ts";
import { InvalidOptionError } from "../../src/errors.ts";

const MAKE: Readonly<Record<string, (options: unknown) => unknown>> = {
  sqlite: (options) => new SqliteBroker(options as never),
  "sqlite's file": (options) => bunSqlite(options as never),
  redis: (options) => new RedisBroker(options as never),
  "redis over TCP": (options) => new RedisTcpBroker(options as never),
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
  [
    "sqlite",
    { file: "jobs.db" },
    'expected the option database, set to bunSqlite({ file }) from "eddy/adapters/sqlite/bun" or nodeSqlite({ file }) from "eddy/adapters/sqlite/node"',
  ],
  ["sqlite", {}, "Missing database to use SQLite: expected bunSqlite({ file })"],
  [
    "sqlite",
    { database: "jobs.db" },
    "Invalid database (a string) to use SQLite: expected bunSqlite({ file })",
  ],
  ["sqlite", { database: null }, "Invalid database null to use SQLite: expected bunSqlite({ file })"],
  ["sqlite", { database: bunSqlite({ file: "jobs.db" }), wallNow: 5 }, "Invalid wallNow 5"],
  ["postgres", {}, "client cannot run statements; give a client of postgres, pg, Bun.sql"],
  [
    "postgres",
    { client: () => [], schema: 'a"b' },
    "Invalid schema (a string) to use the Postgres broker: expected 1 to 51 small letters",
  ],
  ["postgres", { client: () => [], url: "x" }, 'Unknown option "url" to use the Postgres broker'],
  ["sqlite's file", {}, "Missing file to use SQLite: expected the path of a file"],
  ["sqlite's file", { file: 5 }, "Invalid file 5 to use SQLite: expected the path of a file"],
  ["sqlite's file", { file: "a\0b" }, "expected the path of a file"],
  [
    "redis",
    {},
    "Missing url to use the Redis broker: expected the REST address as a text; set UPSTASH_REDIS_REST_URL and UPSTASH_REDIS_REST_TOKEN, or the",
  ],
  ["redis", { url: "", token: "" }, 'Invalid url ""'],
  ["redis", { url: 5, token: "t" }, "Invalid url (a number)"],
  ["redis", { url: new URL("https://host"), token: "t" }, "Invalid url (an object)"],
  [
    "redis",
    { url: "redis://host", token: "t" },
    "expected an http(s) address. For redis://, use RedisTcpBroker",
  ],
  ["redis", { url: "wss://host", token: "t" }, "expected an http(s) address, such as https://host"],
  ["redis", { url: "https://host?hush", token: "t" }, "without credentials, a query or a fragment"],
  [
    "redis",
    { url: "https://host" },
    "Missing token to use the Redis broker: expected the REST token as a text; set UPSTASH_REDIS_REST_URL",
  ],
  ["redis", { url: "https://host", token: 5 }, "Invalid token (a number)"],
  ["redis", { url: "https://host", token: "" }, 'Invalid token ""'],
  [
    "redis",
    { url: "https://host", token: "hush " },
    "expected a token without spaces or unprintable characters",
  ],
  ["redis", { ...REDIS, redis: new Redis(REDIS) }, "expected either redis, or url and token"],
  ["redis", { redis: 5 }, "expected an @upstash/redis client with an address and a token"],
  ["redis", { redis: null }, "Invalid redis null"],
  ["redis", { ...REDIS, prefix: 5 }, "Invalid prefix 5"],
  ["redis", { ...REDIS, onWarning: "x" }, "Invalid onWarning (a string)"],
  ["rabbitmq", {}, "Missing url to use the RabbitMQ broker: expected a URL such as amqp://localhost"],
  ["rabbitmq", { url: "http://hush" }, "Invalid url (a string)"],
  ["nats", {}, "Missing url to use the NATS broker: expected the ws:// or wss:// address"],
  ["nats", { url: 5 }, "Invalid url (a number)"],
  ["nats", { url: new URL("wss://host") }, "Invalid url (an object)"],
  ["nats", { url: [] }, "Invalid url (an array)"],
  ["nats", { url: ["wss://host", 5] }, "as a text, or a list of them"],
  ["nats", { url: "wss://host/#hush" }, "expected an address without a fragment (#…)"],
  ["nats", { url: "https://host" }, "expected the ws:// or wss:// address"],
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
  ["nats", { ...NATS, now: 5 }, "Invalid now 5 to use the NATS broker: expected a function"],
  ["nats", { ...NATS, random: 5 }, "Invalid random 5"],
  [
    "nats",
    { ...NATS, sources: 5 },
    "Invalid sources 5 to use the NATS broker: expected an object with a source for each queue",
  ],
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
    "sqlite",
    { database: bunSqlite({ file: "jobs.db" }), busyTimeoutMs: 5 },
    'Unknown option "busyTimeoutMs" to use SQLite. Use one of database, wallNow',
  ],
  [
    "sqlite's file",
    { file: "jobs.db", readonly: true },
    'Unknown option "readonly" to use SQLite. Use one of file, synchronous,',
  ],
  ["nats", { ...NATS, prefix: 5 }, "Invalid prefix 5"],
  ["nats", { ...NATS, sources: { work: null } }, "Invalid sources.work null"],
  ["nats", { ...NATS, sources: { work: { stream: "S" } } }, "Missing sources.work.consumer"],
  [
    "nats",
    { ...NATS, token: "hush\n" },
    "Invalid token (a string) to use the NATS broker: expected a text that is not empty, without white space",
  ],
  [
    "nats",
    { ...NATS, user: "ada", password: "hush " },
    "Invalid password (a string) to use the NATS broker: expected a text without white space",
  ],
  ["nats", { ...NATS, nkeySeed: `${SEED}\n` }, "without white space at its beginning or end"],
  ["nats", { ...NATS, token: 5 }, "Invalid token (a number)"],
  ["nats", { ...NATS, user: "ada", password: null }, "Invalid password null"],
  ["nats", { ...NATS, credentials: "" }, 'Invalid credentials ""'],
  [
    "nats",
    { ...NATS, credentials: "hush" },
    "expected the text of a credentials file with a JWT and a seed, not its path",
  ],
  ["nats", { ...NATS, credentials: fileOf(JWT, "hush") }, "Invalid credentials (a string)"],
  ["nats", { ...NATS, nkeySeed: "hush" }, "expected the intact seed of a user's nkey, which begins"],
  ["nats", { ...NATS, nkeySeed: MISTYPED }, "Invalid nkeySeed (a string)"],
  ["nats", { ...NATS, nkeySeed: ACCOUNT }, "expected the intact seed of a user's nkey"],
  ["nats", { ...NATS, openWebSocket: "x" }, "Invalid openWebSocket (a string)"],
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
  ["sqlite's file", { file: "a", busyTimeoutMs: "5" }, "Invalid busyTimeoutMs (a string)"],
  ["sqlite's file", { file: "a", busyTimeoutMs: 0.5 }, "Invalid busyTimeoutMs 0.5"],
  ["redis", { ...REDIS, maxBodyBytes: "5" }, "Invalid maxBodyBytes (a string)"],
  [
    "redis",
    { ...REDIS, verifyEveryMs: 0 },
    "Invalid verifyEveryMs 0 to use the Redis broker: expected a whole number, 1 or more",
  ],
  ["nats", { ...NATS, keepIds: "true" }, "Invalid keepIds (a string)"],
  ["nats", { ...NATS, keepIds: false }, "expected true. Ids are always kept on NATS, so remove keepIds"],
  ["nats", { url: "ws://a?keepIds=false" }, "Ids are always kept on NATS, so remove keepIds"],
  ["nats", { ...NATS, connectTimeoutMs: "5" }, "Invalid connectTimeoutMs (a string)"],
  [
    "nats",
    { ...NATS, replicas: 6 },
    "Invalid replicas 6 to use the NATS broker: expected a whole number from 1 to 5",
  ],
];

/** The broker, valid options, and the options that may also be null. */
const VALID: readonly (readonly [string, object, string])[] = [
  ["sqlite", { database: bunSqlite({ file: "jobs.db" }) }, "wallNow"],
  ["sqlite's file", { file: "jobs.db" }, ""],
  ["redis", REDIS, "prefix sources onEvictions verifyEveryMs watchSilenceMs maxBodyBytes onWarning"],
  ["redis over TCP", { url: "rediss://host" }, "prefix sources onEvictions maxRequestBytes maxReplyBytes"],
  ["postgres", { client: () => [] }, "endsClient listen isHttp"],
  ["nats", NATS, "prefix storage replicas connectTimeoutMs pingEveryMs reconnectMaxMs"],
  ["rabbitmq", { url: "amqp://host" }, ""],
];

/** Returns the names of a broker's options, as its error lists them. */
function optionNames(broker: string): string[] {
  return (errorOf(broker, null) as Error).message.replace(/.* an object of /, "").split(", ");
}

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
      [undefined, "Missing options"],
      [null, "Invalid options null"],
      ["jobs", "Invalid options (a string)"],
    ] as const) {
      test(`${broker}: ${found}`, () => {
        const error = errorOf(broker, options);
        expect(error).toBeInstanceOf(InvalidOptionError);
        expect((error as Error).message).toStartWith(`${found} to use `);
        expect((error as Error).message).toContain(": expected an object of ");
      });
    }
  }

  for (const [broker, options, words] of CASES) {
    test(`${broker}: ${words}`, () => {
      const error = errorOf(broker, options);
      expect(error).toBeInstanceOf(InvalidOptionError);
      expect((error as Error).message).toMatch(/^(Cannot use|Unknown option|Invalid|Missing) /);
      expect((error as Error).message).toContain(words);
      for (const secret of ["hush", SEED, MISTYPED, ACCOUNT])
        expect((error as Error).message).not.toContain(secret);
    });
  }

  test.each(VALID)("%s: no error shows a secret, whichever option has it", (broker, valid) => {
    const secrets = ["hush", "ftp://ada:hush@host", ["hush"], { key: "hush" }, { work: "hush" }];
    const wrong = secrets.flatMap((secret) => [
      secret,
      ...optionNames(broker).map((name) => ({ ...valid, [name]: secret })),
    ]);
    const errors = wrong.map((options) => errorOf(broker, options)).filter((error) => error !== undefined);
    expect(errors.length).toBeGreaterThan(secrets.length);
    for (const error of errors) {
      expect(error).toBeInstanceOf(InvalidOptionError);
      expect(Bun.inspect({ ...(error as Error), message: String(error) })).not.toContain("hush");
      expect((error as Error).cause).toBeUndefined();
    }
  });

  test.each(VALID)(
    "%s: undefined stands for the default, and null where it always did",
    (broker, valid, nullable) => {
      const unset = Object.fromEntries(optionNames(broker).map((name) => [name, undefined]));
      expect(errorOf(broker, { ...unset, ...valid })).toBeUndefined();
      for (const name of nullable.match(/\w+/g) ?? [])
        expect(errorOf(broker, { ...valid, [name]: null })).toBeUndefined();
    },
  );

  test("redis over TCP: a certificate may be a buffer or a list", () => {
    const pem = "-----BEGIN CERTIFICATE-----";
    for (const ca of [Buffer.from(pem), [pem, pem]])
      expect(errorOf("redis over TCP", { url: "rediss://host", tls: { ca } })).toBeUndefined();
  });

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
    expect((error as Error).message).toStartWith(`Invalid ${field} ${LONGEST_MS + 1} to use `);
    expect((error as Error).message).toEndWith(`: expected whole milliseconds from 1 to ${LONGEST_MS}`);
    expect(errorOf(broker, { ...options, [field]: LONGEST_MS })).toBeUndefined();
  });

  test.each(["memory", "sqlite", "redis", "nats"])(
    "%s: the times of a queue must not exceed the longest timer",
    (name) => {
      const options = {
        sqlite: { database: bunSqlite({ file: "a" }) },
        redis: REDIS,
        nats: NATS,
      };
      const broker =
        name === "memory" ? new MemoryBroker({ now }) : (MAKE[name]?.(options[name as "nats"]) as Broker);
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
