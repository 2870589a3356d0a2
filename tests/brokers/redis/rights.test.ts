/**
 * Tests a Redis user without some of the needed permissions: opening is refused with the missing permission,
 * so no job is moved halfway.
 */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { ACK, drain, ids, job, leaseId, settle, take } from "../../../adapters/conformance/steps.ts";
import { RedisBroker } from "../../../adapters/redis/mod.ts";
import * as SCRIPTS from "../../../adapters/redis/scripts/mod.ts";
import type { BrokerQueue, Delivery } from "../../../src/broker.ts";
import { BrokerError, BrokerRefusedError } from "../../../src/errors.ts";
import { type Gateway, startGateway } from "../../../tools/gateway/gateway.ts";
import { pageAt } from "../../support/pages.ts";
import { type RedisServer, startRedis } from "../../support/redis_server.ts";

const SETTINGS = { leaseMs: 60_000, requestTimeoutMs: 10_000, dedupeWindowMs: 60_000 };
const ALL = ["~eddy:*", "&eddy:*", "+@all"];

let server: RedisServer;
let gateway: Gateway;
beforeAll(async () => {
  server = await startRedis();
  // It also has its own database.
  gateway = startGateway({ redis: `redis://guest:secret-word@127.0.0.1:${server.port}/5`, token: "t" });
});
afterAll(async () => {
  await gateway.stop();
  await server.stop();
});

/** Sets the user's permissions for the next commands. */
async function grant(...rules: string[]): Promise<void> {
  await server.command("ACL", "SETUSER", "guest", "reset", "on", ">secret-word", ...rules);
}

function queueOf(name: string): BrokerQueue {
  return new RedisBroker({ url: gateway.url, token: "t", onWarning: () => {} }).queue(name, SETTINGS);
}

async function failure(act: Promise<unknown>): Promise<BrokerError> {
  const error = await act.then(
    () => undefined,
    (caught: unknown) => caught,
  );
  expect(error).toBeInstanceOf(BrokerError);
  expect(Bun.inspect(error)).not.toContain("secret-word");
  return error as BrokerError;
}

/** All commands that the scripts need. They can do without the first eight. The rest are no commands. */
const COMMANDS = [
  ...new Set(
    Object.values(SCRIPTS)
      .join("")
      .match(/(?<=')[A-Z]{3,}(?=')/g),
  ),
].filter(
  (word) =>
    ![
      "INFO",
      "LTRIM",
      "LMOVE",
      "MGET",
      "MSET",
      "HSCAN",
      "ZSCAN",
      "PTTL",
      "COUNT",
      "LEFT",
      "RIGHT",
      "POP",
      "KEEPTTL",
      "LIMIT",
      "WITHSCORES",
      "REV",
      "WRONGTYPE",
      "EDDYFORMAT",
    ].includes(word),
);

test("a user with exactly the needed permissions can do everything", async () => {
  const needed = [...COMMANDS, "INFO", "EVALSHA", "EVAL", "SELECT", "SUBSCRIBE"];
  await grant("~eddy:{served}:*", "&eddy:{served}:*", ...needed.map((command) => `+${command}`));
  const queue = queueOf("served");
  await queue.open();
  const watch = await queue.watch?.(
    () => {},
    () => {},
  );
  await queue.enqueue(leaseId(), [job("a"), job("b")]);
  expect(await settle(queue, await take(queue, 1), ACK)).toEqual(["done"]);
  expect(ids(await drain(queue))).toEqual(["b"]);
  await watch?.close();
  // It may not use the keys of another queue.
  await queue.enqueue(leaseId(), [job("c"), job("d")]);
  const [c, d] = (await take(queue)) as [Delivery, Delivery];
  const enqueue = [{ queue: "closed", job: job("next"), dedupeWindowMs: 0 }];
  const results = await queue.settle([
    { delivery: c, verdict: { kind: "ack", enqueue } },
    { delivery: d, verdict: ACK },
  ]);
  expect([...results]).toEqual(["done", "done"]);
  const dead = await queue.peek?.("dead", 9);
  expect(ids(dead ?? [])).toEqual(["c"]);
  expect(dead?.[0]?.error).toContain("refused to add its next job to the queue closed (");
});

test("ids work without permission for MSET", async () => {
  await grant(...ALL, "-MSET");
  const queue = queueOf("ids");
  await queue.open();
  const jobs = ["a", "b"].map((id) => job(id, { dedupe: true }));
  for (const duplicate of [false, true])
    expect(await queue.enqueue(leaseId(), jobs)).toMatchObject([{ duplicate }, { duplicate }]);
  expect(ids(await drain(queue))).toEqual(["a", "b"]);
});

test("a user with the permissions in the documentation can work", async () => {
  const rules =
    /^ACL SETUSER eddy on >secret (.+)$/m.exec(pageAt("docs/reference/brokers/redis.md").text)?.[1] ?? "";
  await grant(...rules.split(" "));
  const queue = queueOf("documented");
  await queue.open();
  const watch = await queue.watch?.(
    () => {},
    () => {},
  );
  await queue.enqueue(leaseId(), [job("a")]);
  expect(await settle(queue, await take(queue, 1), ACK)).toEqual(["done"]);
  await watch?.close();
});

test("without permission for any one command, opening is refused", async () => {
  expect(COMMANDS.length).toBeGreaterThan(25);
  for (const command of COMMANDS) {
    await grant(...ALL, `-${command}`);
    const error = await failure(queueOf("denied").open());
    expect([command, error.name]).toEqual([command, "BrokerRefusedError"]);
    // The first command of each script is denied before another can be tried.
    if (command !== "TIME" && command !== "HMGET") expect(error.message).toContain(`(${command}`);
  }
});

test("so is a user who may not publish, or not use some of the keys", async () => {
  await grant("~eddy:*", "+@all");
  expect((await failure(queueOf("silent").open())).message).toContain("(PUBLISH to eddy:{silent}:wake)");
  await grant("&eddy:*", "+@all", "~eddy:{some}:queue", "~eddy:{some}:ready:*", "~eddy:{some}:returned");
  expect(await failure(queueOf("some").open())).toBeInstanceOf(BrokerRefusedError);
});

test("if permissions are removed later, a worker ends, and an enqueue does not claim that nothing changed", async () => {
  await grant(...ALL);
  const queue = queueOf("later");
  await queue.open();
  await grant("~eddy:*", "+@all");
  const jobs = [job("a")];
  const error = await failure(queue.enqueue("one-request", jobs));
  expect(error).not.toBeInstanceOf(BrokerRefusedError);
  expect(error.unchanged).toBe(false);
  expect(await queue.enqueue("one-request", jobs)).toMatchObject([{ duplicate: false }]);
  expect(await queue.sizes?.()).toMatchObject({ ready: 1 });
  await grant(...ALL, "-zadd");
  expect(await failure(take(queue))).toBeInstanceOf(BrokerRefusedError);
  expect((await failure(queueOf("later").open())).message).toContain("(ZADD)");
  expect(await queue.sizes?.()).toMatchObject({ ready: 1 });
});

test("a user who may not subscribe gets an error at once", async () => {
  await grant(...ALL, "-subscribe");
  const queue = queueOf("deaf");
  await queue.open();
  const error = await failure(
    queue.watch?.(
      () => {},
      () => {},
    ) as Promise<unknown>,
  );
  expect(error.message).toContain("offers no subscriptions (HTTP 400)");
});

test("a gateway that cannot log in to its Redis says why, without the password", async () => {
  await grant(...ALL);
  const refusals = [];
  for (const url of ["redis://guest:other-word@", "redis://guest:secret-word@"]) {
    const other = startGateway({ redis: `${url}127.0.0.1:${server.port}/99`, token: "t" });
    const queue = new RedisBroker({ url: other.url, token: "t" }).queue("q", SETTINGS);
    refusals.push((await failure(queue.open())).message.replace(/^.*answered with/, ""));
    await other.stop();
  }
  expect(refusals).toEqual([
    " an error (ERR Redis refuses the connection: WRONGPASS)",
    " an error (ERR Redis refuses the connection: ERR DB index is out of range)",
  ]);
});
