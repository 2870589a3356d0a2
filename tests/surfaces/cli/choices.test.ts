/** Tests how a command chooses its broker and address, and Bun's Platform. */
import { describe, expect, test } from "bun:test";
import { join, resolve } from "node:path";
import { parseAddress } from "../../../runtimes/address.ts";
import {
  type BrokerSpec,
  chooseBroker,
  describeBroker,
  type NatsLogin,
} from "../../../runtimes/brokers/spec.ts";
import { isLoopbackHost } from "../../../src/util/loopback.ts";
import { RunningCommand } from "./process.ts";

const VERCEL = { KV_REST_API_URL: "https://kv.example", KV_REST_API_TOKEN: "kv", VERCEL_REGION: "fra1" };
const UPSTASH = { UPSTASH_REDIS_REST_URL: "https://up.example/", UPSTASH_REDIS_REST_TOKEN: "up" };

describe("the broker", () => {
  const redis = (url: string, token: string): BrokerSpec => ({ kind: "redis", url, token });
  const sqlite = (file: string): BrokerSpec => ({ kind: "sqlite", file });
  const byDefault: BrokerSpec = { kind: "sqlite", file: "eddy.sqlite", isDefault: true };
  const choices: [string, string | undefined, Record<string, string>, BrokerSpec][] = [
    ["the default", undefined, {}, byDefault],
    ["empty variables are none", undefined, { EDDY_BROKER: "", UPSTASH_REDIS_REST_URL: "" }, byDefault],
    ["Upstash's variables", undefined, UPSTASH, redis("https://up.example", "up")],
    ["EDDY_BROKER before Upstash's", undefined, { ...UPSTASH, EDDY_BROKER: "memory:" }, { kind: "memory" }],
    ["the flag before EDDY_BROKER", "sqlite:a/b.db", { EDDY_BROKER: "memory:" }, sqlite("a/b.db")],
    ["Vercel's variables", undefined, VERCEL, redis("https://kv.example", "kv")],
    ["Upstash's before Vercel's", undefined, { ...VERCEL, ...UPSTASH }, redis("https://up.example", "up")],
    ["not Vercel's on a laptop", undefined, { ...VERCEL, VERCEL_REGION: "" }, byDefault],
    ["nor in vercel dev", undefined, { ...VERCEL, VERCEL_REGION: "dev1" }, byDefault],
    ["Vercel's token for its URL", "https://kv.example", VERCEL, redis("https://kv.example", "kv")],
    ["its token", "https://x.example/p", { EDDY_BROKER_TOKEN: "t" }, redis("https://x.example/p", "t")],
    [
      "Upstash's token before ours for Upstash's URL",
      undefined,
      { ...UPSTASH, EDDY_BROKER_TOKEN: "t" },
      redis("https://up.example", "up"),
    ],
    [
      "ours where Upstash's is missing",
      undefined,
      { UPSTASH_REDIS_REST_URL: "https://up.example", EDDY_BROKER_TOKEN: "t" },
      redis("https://up.example", "t"),
    ],
    [
      "Upstash's token for the same URL by flag",
      "https://up.example",
      UPSTASH,
      redis("https://up.example", "up"),
    ],
    [
      "ours before it there",
      "https://up.example",
      { ...UPSTASH, EDDY_BROKER_TOKEN: "t" },
      redis("https://up.example", "t"),
    ],
  ];
  choices.push([
    "Redis with lists that other programs fill",
    "https://up.example?source=emails:php.queue.emails&format=utopia&source=sms:a:b&takeFrom=left",
    UPSTASH,
    {
      ...redis("https://up.example", "up"),
      sources: {
        emails: { list: "php.queue.emails", format: "utopia" },
        sms: { list: "a:b", takeFrom: "left" },
      },
    } as BrokerSpec,
  ]);
  choices.push([
    "Redis with lists for queues that have dots and colons",
    "https://up.example?source=a.b:c:d&source={a:b}:{eddy}:e",
    UPSTASH,
    {
      ...redis("https://up.example", "up"),
      sources: { "a.b": { list: "c:d" }, "a:b": { list: "{eddy}:e" } },
    } as BrokerSpec,
  ]);
  const database = "postgres://ada:secret@db.example/app";
  choices.push(["Postgres", database, {}, { kind: "postgres", url: database }]);
  const nats = (login: NatsLogin): BrokerSpec => ({
    kind: "nats",
    urls: ["wss://n.example"],
    login,
  });
  choices.push(
    ["NATS without a login", "wss://n.example/", {}, nats({})],
    [
      "several nodes of a NATS cluster, and replicas",
      "wss://a.example,wss://b.example:1/a,b?replicas=3",
      {},
      {
        kind: "nats",
        urls: ["wss://a.example", "wss://b.example:1/a,b"],
        replicas: 3,
        login: {},
      },
    ],
    ["NATS with a token", "wss://n.example", { EDDY_BROKER_TOKEN: "t" }, nats({ token: "t" })],
    [
      "NATS with a user, before a token",
      "wss://n.example",
      { EDDY_BROKER_TOKEN: "t", EDDY_NATS_USER: "u", EDDY_NATS_PASSWORD: "p" },
      nats({ user: "u", password: "p" }),
    ],
    [
      "NATS with an nkey, before a user",
      "wss://n.example",
      { EDDY_BROKER_NKEY_SEED: "SU", EDDY_BROKER_TOKEN: "t", EDDY_NATS_USER: "u", EDDY_NATS_PASSWORD: "p" },
      nats({ nkeySeed: "SU" }),
    ],
    [
      "NATS with a credentials file, before all",
      "wss://n.example",
      {
        EDDY_BROKER_TOKEN: "t",
        EDDY_NATS_USER: "u",
        EDDY_BROKER_NKEY_SEED: "SU",
        EDDY_NATS_CREDS: "a.creds",
      },
      nats({ credentialsFile: "a.creds" }),
    ],
  );
  test.each(choices)("%s", (_, flag, env, expected) => {
    expect<BrokerSpec>(chooseBroker(flag, env)).toEqual(expected);
  });

  test("sends Upstash's token to no other URL", () => {
    expect(() => chooseBroker("https://evil.example", UPSTASH)).toThrow("Missing EDDY_BROKER_TOKEN");
    expect(() => chooseBroker("https://up.example.evil.example", UPSTASH)).toThrow(
      "Missing EDDY_BROKER_TOKEN",
    );
    expect(() => chooseBroker("http://up.example", UPSTASH)).toThrow("Missing EDDY_BROKER_TOKEN");
  });

  test("is refused if a source of Redis is malformed", () => {
    const choose = (query: string) => () => chooseBroker(`https://up.example?${query}`, UPSTASH);
    expect(choose("source=emails")).toThrow("Invalid --broker: malformed source. Write ?source=QUEUE:LIST");
    expect(choose("source=a:b&format=laravel")).toThrow("Use format=utopia");
    expect(choose("source=a:b&takeFrom=top")).toThrow("takeFrom=left");
    expect(choose("format=utopia&source=a:b")).toThrow("format without a source");
  });

  test("is shown without path, query and token", () => {
    const spec = chooseBroker("https://x.example:1/hush", { EDDY_BROKER_TOKEN: "hush" });
    expect(describeBroker(spec)).toBe("https://x.example:1");
    expect(describeBroker(chooseBroker("ws://a:1/hush,ws://b?key=hush", {}))).toBe("ws://a:1,ws://b");
  });

  test.each(["https://a", "redis://a:1/2", "redis+cluster://a:1,b:2", "ws://a,ws://b"])(
    "is shown with its prefix: %s",
    (address) => {
      const url = `${address}?prefix=staging`;
      expect(describeBroker(chooseBroker(url, { EDDY_BROKER_TOKEN: "hush" }))).toBe(url);
    },
  );
});

describe("the address", () => {
  test("is a port, or a host and a port", () => {
    expect(parseAddress("8787")).toEqual({ host: "127.0.0.1", port: 8787 });
    expect(parseAddress("0.0.0.0:0")).toEqual({ host: "0.0.0.0", port: 0 });
    expect(parseAddress("localhost:1")).toEqual({ host: "localhost", port: 1 });
    expect(parseAddress("[::1]:65535")).toEqual({ host: "::1", port: 65_535 });
    for (const text of ["", "x", ":1", "1:", "::1:1", "a b:1", "http://h:1", "h:65536", "h:-1", "h:1.5"]) {
      expect(() => parseAddress(text)).toThrow("Invalid address ");
    }
  });

  test("can be loopback or not", () => {
    for (const text of ["1", "localhost:1", "[::1]:1", "127.0.0.2:1"])
      expect(isLoopbackHost(parseAddress(text).host)).toBe(true);
    for (const text of ["0.0.0.0:1", "[::]:1", "10.0.0.1:1", "example.com:1"]) {
      expect(isLoopbackHost(parseAddress(text).host)).toBe(false);
    }
  });
});

describe("Bun's Platform", () => {
  const file = join(resolve(import.meta.dir, "../../.."), "runtimes/platform/bun.ts");
  const script = (body: string) =>
    new RunningCommand(
      [
        process.execPath,
        "-e",
        `import { bunPlatform } from "${file}"; const platform = bunPlatform(); ${body}`,
      ],
      {},
    );

  test("keeps the process alive until a promise settles", async () => {
    for (const settle of ["resolve()", "reject(new Error('hush'))"]) {
      await using run = script(`
        const { promise, resolve, reject } = Promise.withResolvers();
        platform.keepAlive(promise);
        setTimeout(() => { console.log("still here"); ${settle}; }, 30).unref();
      `);
      expect(await run.ended()).toEqual({ code: 0, out: "still here\n", err: "" });
    }
  });

  test("a timer longer than the runtime's longest does not fire at once", async () => {
    await using run = script(`
      platform.setTimer(2 ** 31 + 5, () => { console.log("fired"); process.exit(1); });
      platform.setTimer(30, () => { console.log("end"); process.exit(0); });
    `);
    expect((await run.ended()).out).toBe("end\n");
  });

  test("lets a signal end a process without a stop listener", async () => {
    for (const wish of ["platform.onStop(() => {})();", ""]) {
      await using run = script(`${wish} setInterval(() => {}, 1_000); console.log("up");`);
      await run.outputs(/up/);
      run.signal("SIGTERM");
      expect((await run.exited()).code).toBe(143);
    }
  });
});
