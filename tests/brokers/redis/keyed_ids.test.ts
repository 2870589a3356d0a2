/** The stored keys of ids, in the cases that the conformance suite leaves to each broker. */
import { expect, test } from "bun:test";
import { ACK, DEAD, drain, job, put, settle, take, takeOne } from "../../../adapters/conformance/steps.ts";
import { withoutTakenId } from "../../../adapters/kit/core.ts";
import { LONG, redisForFile } from "../../support/redis_fixture.ts";

const redis = redisForFile();

const of = (key, id = "x") => job(id, { dedupe: true, key });

async function open(dedupeWindowMs) {
  const queue = redis.connect().queue(redis.name(), { ...LONG, dedupeWindowMs });
  await queue.open();
  return queue;
}

test("after a redrive beside another key's job, the id belongs to the one that is left", async () => {
  const queue = await open(0);
  await put(queue, of("north"));
  await settle(queue, await take(queue), DEAD);
  await put(queue, of("south"));
  await queue.redrive({ limit: 1 });
  const [first, second] = await take(queue, 2);
  await settle(queue, [first], ACK);
  expect(await put(queue, of(second.key))).toEqual([{ id: "x", duplicate: true }]);
  expect(await put(queue, of(first.key))).toEqual([{ id: "x", duplicate: true, isHeldByOtherKey: true }]);
  await settle(queue, [second], ACK);
  expect(await redis.server.command("KEYS", `eddy:{${queue.name}}:holder:*`)).toEqual([]);
});

test("the key of an ended job expires with its id", async () => {
  const queue = await open(600_000);
  await put(queue, of("north"));
  await drain(queue);
  const leftMs = await redis.server.command("PTTL", `eddy:{${queue.name}}:holder:x`);
  expect(leftMs).toBeGreaterThan(0);
  expect(leftMs).toBeLessThanOrEqual(600_000);
});

test("follow-ups in the outbox meet other keys and duplicates as the others do", async () => {
  const [queue, target] = [await open(0), await open(0)];
  await put(target, of("north", "j998"), of("south", "j999"));
  await put(queue, "parent");
  const jobs = Array.from({ length: 1_000 }, (_, n) => of("south", `j${n}`));
  const enqueue = jobs.map((next) => ({ queue: target.name, job: next, dedupeWindowMs: 0 }));
  const verdict = { kind: "ack", enqueue };
  const reply = await queue.exchange({ settle: [{ delivery: await takeOne(queue), verdict }], renew: [] });
  expect(reply.duplicates).toEqual([{ queue: target.name, id: "j999" }]);
  expect((await target.sizes()).ready).toBe(1_001);
  expect((await target.find("j998")).key).toBe("north");
  expect((await target.find(withoutTakenId(jobs[998]).id)).headers).toEqual({ eddy_taken: "j998" });
});
