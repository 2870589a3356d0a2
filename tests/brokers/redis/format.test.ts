/** Tests the format number of a queue. `tests/upgrades` opens the data of earlier releases. */
import { expect, test } from "bun:test";
import { ACK, ids, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import type { BrokerQueue } from "../../../src/broker.ts";
import { BrokerRefusedError } from "../../../src/errors.ts";
import { LONG, redisForFile } from "../../support/redis_fixture.ts";

const redis = redisForFile();

const onHash = (command: string, queue: string, ...args: string[]) =>
  redis.server.command(command, `eddy:{${queue}}:queue`, ...args);
const ackInto = (queue: string) =>
  ({ kind: "ack", enqueue: [{ queue, job: job("next"), dedupeWindowMs: 0 }] }) as const;

test("a queue has the number, whether an open, an enqueue or a follow-up created it", async () => {
  const queue = await redis.fresh();
  await put(redis.connect().queue("enqueued", LONG), "a");
  await put(queue, "a");
  await settle(queue, await take(queue), ackInto("followed"));
  for (const name of [queue.name, "enqueued", "followed"]) {
    expect(await onHash("HGET", name, "format")).toBe("4");
  }
});

test("a queue without a number gets one, and its keys keep their order", async () => {
  const queue = redis.connect().queue("unnumbered", { ...LONG, rules: { perKey: { ordered: true } } });
  await queue.open();
  await put(queue, job("a", { key: "k" }), job("b", { key: "k" }), job("c", { key: "k" }));
  const held = await take(queue);
  await onHash("HDEL", queue.name, "format", "counted");
  expect(await take(queue)).toEqual([]);
  expect(await onHash("HGET", queue.name, "format")).toBe("4");
  await settle(queue, held, ACK);
  expect(ids(await take(queue))).toEqual(["b"]);
});

test("a newer format is refused, also by open handles and for follow-ups, and nothing changes", async () => {
  const [queue, other] = [(await redis.fresh()) as Required<BrokerQueue>, await redis.fresh()];
  await put(queue, "a");
  await put(other, "b");
  await onHash("HSET", queue.name, "format", "5");
  for (const send of [
    () => redis.connect().queue(queue.name, LONG).open(),
    () => put(queue, "c"),
    () => take(queue),
    () => queue.clear(["ready"]),
    async () => settle(other, await take(other), ackInto(queue.name)),
  ]) {
    const error = await send().catch((caught: unknown) => caught);
    expect(error).toBeInstanceOf(BrokerRefusedError);
    expect(String(error)).toContain("in format 5, but this Eddy only knows format 4; upgrade Eddy");
  }
  await onHash("HSET", queue.name, "format", "1");
  expect(ids(await take(queue))).toEqual(["a"]);
  expect(await onHash("HGET", queue.name, "format")).toBe("4");
  expect(await other.sizes?.()).toMatchObject({ held: 1, dead: 0 });
});
