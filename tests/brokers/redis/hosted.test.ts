/** Kinds of hosted Redis that evict keys, hide their settings from scripts, or are a cluster. */
import { expect, test } from "bun:test";
import * as library from "@redis/client";
import { ids, put, take } from "../../../adapters/conformance/steps.ts";
import { BaseRedisBroker } from "../../../adapters/redis/broker.ts";
import { RedisConnection } from "../../../adapters/redis/connection/connection.ts";
import { errorReply } from "../../../adapters/redis/connection/errors.ts";
import type { Transport } from "../../../adapters/redis/connection/transport.ts";
import { resolveRedisSettings } from "../../../adapters/redis/settings.ts";
import { RedisTcpBroker } from "../../../adapters/redis/tcp/mod.ts";
import { resolveEndpoint } from "../../../adapters/redis/tcp/options.ts";
import { useLibrary } from "../../../adapters/redis/tcp/socket.ts";
import { TcpTransport } from "../../../adapters/redis/tcp/transport.ts";
import { bunPlatform, chooseBroker, openBroker } from "../../../runtimes/bun/mod.ts";
import type { Broker } from "../../../src/broker.ts";
import { freePort } from "../../support/kept_server.ts";
import { LONG, redisForEachTest } from "../../support/redis_fixture.ts";
import { startRedis } from "../../support/redis_server.ts";

const redis = redisForEachTest();
const send = (command: string) => redis.server.command(...command.split(" "));
const closing = (broker: Broker) => Object.assign(broker, { [Symbol.asyncDispose]: () => broker.close() });

const WITHOUT_INFO = `local redis = setmetatable({pcall = function(command, ...)
  if command == 'INFO' then return {err = 'ERR command is not allowed from scripts'} end
  return redis.pcall(command, ...)
end}, {__index = redis}) `;

/** Connects with the rules of Redis Cloud: no `CONFIG`, and no `INFO` in scripts. */
async function likeRedisCloud(onWarning: (text: string) => void = () => {}) {
  await send("ACL SETUSER cloud on >pw ~* &* +@all -config");
  const url = redis.server.url.replace("//", "//cloud:pw@");
  useLibrary(library);
  const tcp = new TcpTransport(resolveEndpoint({ url }));
  const transport: Transport = {
    close: () => tcp.close(),
    client(...args) {
      const client = tcp.client(...args);
      return {
        ...client,
        run: (verb, text, ...rest) => client.run(verb, WITHOUT_INFO + text, ...rest),
        command: (verb, name, ...rest) =>
          client.command(verb, name, ...(name === "EVAL" ? rest.with(0, WITHOUT_INFO + rest[0]) : rest)),
      };
    },
  };
  const options = { ...resolveRedisSettings({ verifyEveryMs: 1, onWarning }), url, token: "cloud" };
  return closing(new (class extends BaseRedisBroker {})(new RedisConnection(options, transport)));
}

test("without INFO in scripts, workers still refuse eviction, at their start and later", async () => {
  const warnings: string[] = [];
  await using broker = await likeRedisCloud((text) => warnings.push(text));
  const running = broker.queue("mail", LONG);
  await running.open();
  await send("CONFIG SET maxmemory-policy volatile-lru");
  await expect(broker.queue("mail", LONG).open()).rejects.toThrow("maxmemory-policy is volatile-lru");
  await Bun.sleep(2);
  await expect(take(running)).rejects.toThrow("maxmemory-policy is volatile-lru");
  expect(warnings).toEqual([expect.stringContaining("appendonly")]);
});

test("without INFO in scripts, the doctor still reads the settings", async () => {
  await using broker = await likeRedisCloud();
  await send("CONFIG SET maxmemory-policy volatile-lru");
  expect(await broker.diagnostics?.(5_000).inspect?.()).toMatchObject([
    { check: "eviction", status: "failed" },
    { check: "durability", status: "warning" },
    { check: "capacity", status: "ok" },
    { check: "other-queues", status: "ok" },
  ]);
});

test.each(["TCP", "HTTP"])("over %s, a URL can accept eviction, and the refusal says so", async (kind) => {
  await send("CONFIG SET maxmemory-policy volatile-lru");
  const { url, token } = kind === "TCP" ? { ...redis.server, token: "" } : redis.gateway;
  const connect = async (query: string) =>
    closing(
      await openBroker(chooseBroker(url + query, { EDDY_BROKER_TOKEN: token }), bunPlatform(), () => {}),
    );
  await using refusing = await connect("?onEvictions=refuse");
  await expect(refusing.queue("mail", LONG).open()).rejects.toThrow("?onEvictions=ignore");
  await expect(connect("?onEvictions=yes")).rejects.toThrow("Use onEvictions=ignore");
  await using broker = await connect("?onEvictions=ignore");
  const queue = broker.queue("mail", LONG);
  await queue.open();
  await put(queue, "a");
  expect(ids(await take(queue))).toEqual(["a"]);
});

test("the doctor warns of cluster mode", async () => {
  const config = { "cluster-enabled": "yes", "cluster-port": String(await freePort()) };
  const node = await startRedis({ config: { ...config, "cluster-require-full-coverage": "no" } });
  try {
    await using broker = closing(new RedisTcpBroker({ url: node.url }));
    expect(await broker.diagnostics?.(5_000).inspect?.()).toContainEqual(
      expect.objectContaining({ check: "cluster", status: "warning" }),
    );
  } finally {
    await node.stop();
  }
});

test("Dragonfly's refusal of undeclared keys is named, without the key", () => {
  const text =
    "ERR Error running script (call to 5e): @user_script:9: -ERR script tried accessing undeclared key, key: hush";
  const { message, outcome } = errorReply("open", text);
  expect([outcome, message]).toEqual(["refused", expect.stringMatching(/Dragonfly.*allow-undeclared-keys/)]);
  expect(message).not.toContain("hush");
});
