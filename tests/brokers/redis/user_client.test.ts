/**
 * Tests a broker with a client that the user already has. It works like one with an address and a token, for
 * any options of the client.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { Redis } from "@upstash/redis";
import { Redis as CloudflareRedis } from "@upstash/redis/cloudflare";
import { ACK, drain, ids, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import { RedisBroker, type UpstashRedis } from "../../../adapters/redis/mod.ts";
import { answering, HttpProxy, passing } from "../../support/http_proxy.ts";
import { LONG, redisForFile } from "../../support/redis_fixture.ts";

const TOKEN = "token-that-must-not-show";
const SECRET = "payload-that-must-not-show";

const redis = redisForFile({ token: TOKEN });
let front: HttpProxy;
beforeAll(async () => {
  front = await HttpProxy.start(redis.gateway.url);
});
afterAll(() => front.stop());

/** Runs with the environment variables that `Redis.fromEnv()` reads. */
function withEnvironment<T>(url: string | undefined, token: string | undefined, make: () => T): T {
  const names = { UPSTASH_REDIS_REST_URL: url, UPSTASH_REDIS_REST_TOKEN: token };
  const before = Object.keys(names).map((name) => [name, process.env[name]] as const);
  const set = (entries: Iterable<readonly [string, string | undefined]>) => {
    for (const [name, value] of entries) {
      if (value === undefined) delete process.env[name];
      else process.env[name] = value;
    }
  };
  set(Object.entries(names));
  try {
    return make();
  } finally {
    set(before);
  }
}

const CLIENTS: Readonly<Record<string, () => UpstashRedis>> = {
  "new Redis({ url, token })": () => new Redis({ url: front.url, token: TOKEN }),
  "Redis.fromEnv()": () => withEnvironment(front.url, TOKEN, () => Redis.fromEnv()),
  "Cloudflare's new Redis({ url, token })": () => new CloudflareRedis({ url: front.url, token: TOKEN }),
  "Cloudflare's Redis.fromEnv(env)": () =>
    CloudflareRedis.fromEnv({ UPSTASH_REDIS_REST_URL: front.url, UPSTASH_REDIS_REST_TOKEN: TOKEN }),
  "a client with every option set": () =>
    new Redis({
      url: `${front.url}/`,
      token: TOKEN,
      retry: { retries: 3, backoff: () => 0 },
      automaticDeserialization: true,
      enableAutoPipelining: true,
      responseEncoding: "base64",
      latencyLogging: true,
      readYourWrites: true,
      signal: AbortSignal.abort(),
    }),
};

describe.each(Object.keys(CLIENTS))("%s", (name) => {
  const connect = () => {
    front.script = passing;
    const broker = new RedisBroker({ redis: CLIENTS[name]!(), onWarning: () => {} });
    return { broker, queue: broker.queue(redis.name(), LONG) };
  };

  test("bodies that look like JSON stay texts, and each verb is one request", async () => {
    const { broker, queue } = connect();
    await queue.open();
    // From here on, Redis knows the script.
    expect(await take(queue)).toEqual([]);
    const bodies = ["123", "null", "9007199254740993", '{"n":1.0}', "OK", "ß€😀\u0000"];
    await put(queue, ...bodies.map((body, n) => job(`job-${n}`, { body })));
    const before = [broker.requests, front.requests] as const;
    const deliveries = await take(queue);
    expect(deliveries.map(({ body }) => body)).toEqual(bodies);
    expect(await settle(queue, deliveries, ACK)).toEqual(bodies.map(() => "done"));
    expect([broker.requests - before[0], front.requests - before[1]]).toEqual([2, 2]);
  });

  test("a duplicate is recognised, though the reply looks like a number", async () => {
    const { queue } = connect();
    await queue.open();
    const once = job("once", { dedupe: true });
    expect(await queue.enqueue("first", [once])).toEqual([{ id: "once", duplicate: false }]);
    expect(await queue.enqueue("second", [once])).toEqual([{ id: "once", duplicate: true }]);
  });

  test("concurrent verbs stay separate requests", async () => {
    const { queue } = connect();
    await queue.open();
    await Promise.all([put(queue, "a"), put(queue, "b"), put(queue, "c")]);
    expect(ids(await drain(queue)).sort()).toEqual(["a", "b", "c"]);
  });

  test("a new job wakes it", async () => {
    const { queue } = connect();
    await queue.open();
    const woken = Promise.withResolvers<void>();
    const watch = await queue.watch?.(woken.resolve, woken.reject);
    await put(queue, "a");
    await woken.promise;
    await watch?.close();
  });

  test("a failed request is not resent, and its error shows neither payload nor token", async () => {
    const { broker, queue } = connect();
    await queue.open();
    const before = broker.requests;
    const answers = [
      () => Response.json({ error: `ERR bad ${SECRET}` }, { status: 400 }),
      () => new Response(SECRET, { status: 502 }),
      () => new Response(null, { status: 308, headers: { location: redis.gateway.url } }),
    ];
    for (const answer of answers) {
      front.script = answering(answer);
      const error = await put(queue, job("a", { body: SECRET })).catch((caught: unknown) => caught);
      const shown = Bun.inspect(error, { depth: 10 });
      expect(shown).toContain("Cannot enqueue");
      expect(shown).not.toContain(SECRET);
      expect(shown).not.toContain(TOKEN);
    }
    expect(broker.requests - before).toBe(answers.length);
    front.script = passing;
    expect(await drain(queue)).toEqual([]);
  });
});

test("a client without an address or a token is refused with the variables to set", () => {
  const requester = { request: async () => ({}) };
  for (const client of [
    () => new Redis(requester),
    () => withEnvironment(undefined, undefined, () => Redis.fromEnv()),
    () => withEnvironment("https://host", undefined, () => Redis.fromEnv()),
    () => withEnvironment(undefined, "token", () => Redis.fromEnv()),
  ]) {
    // Old versions of the library refuse that themselves.
    const refusal = /set UPSTASH_REDIS_REST_URL and|find environment variable: `UPSTASH_REDIS_REST_/;
    expect(() => new RedisBroker({ redis: client() })).toThrow(refusal);
  }
});
