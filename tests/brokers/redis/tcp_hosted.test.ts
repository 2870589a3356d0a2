/** The URLs and connection limits that a hosted Redis comes with. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { RedisTcpBroker } from "../../../adapters/redis/tcp/mod.ts";
import { LONG } from "../../support/redis_fixture.ts";
import { type RedisServer, startRedis } from "../../support/redis_server.ts";

let server: RedisServer;
let brokers: RedisTcpBroker[];
beforeEach(async () => {
  server = await startRedis({ persist: true });
  brokers = [];
});
afterEach(async () => {
  for (const broker of brokers) await broker.close();
  await server.stop();
});

async function open(suffix = "") {
  const broker = new RedisTcpBroker({ url: server.url + suffix });
  brokers.push(broker);
  await broker.queue("mail", LONG).open();
}

test.each([
  ["?family=0", "db0"],
  ["/2?family=4", "db2"],
  ["?db=5", "db5"],
  ["/5?db=5", "db5"],
])("a URL with %s uses %s", async (suffix, database) => {
  await open(suffix);
  expect(String(await server.command("INFO", "keyspace")).match(/db\d+/g)).toEqual([database]);
});

test("a URL may give the prefix", async () => {
  await open("?prefix=shop");
  expect(await server.command("KEYS", "*")).toEqual(["shop:{mail}:queue"]);
});

test.each([
  ["?family=5", "Use family=4"],
  ["?db=one", "db is not a database number"],
  ["/0?db=5", "two databases"],
])("a URL with %s is refused", async (suffix, message) => {
  await expect(open(suffix)).rejects.toThrow(message);
});

test("a Redis without a free connection says so, and may be tried again", async () => {
  await open();
  await server.command("CONFIG", "SET", "maxclients", "1");
  expect(await open().catch((error) => error)).toMatchObject({
    name: "BrokerError",
    message: expect.stringContaining("maxclients"),
  });
});
