/**
 * Tests what keys and rules cost in Redis: commands per job, from its enqueue to its ack, in batches of 16. A
 * queue without them runs the commands that it always ran.
 */
import { expect, test } from "bun:test";
import { ACK, job, leaseId } from "../../../adapters/conformance/steps.ts";
import type { Delivery, NewJob, QueueRules } from "../../../src/broker.ts";
import { LONG, redisForFile } from "../../support/redis_fixture.ts";

const BATCH = 16;
const JOBS = 3200;

const redis = redisForFile();

/** Returns the commands per job, without script calls, and Redis' time per job in microseconds. */
async function cost(rules: QueueRules | undefined, more: (n: number) => Partial<NewJob>) {
  const queue = redis.connect().queue(redis.name(), { ...LONG, rules });
  await queue.open();
  await queue.enqueue(leaseId(), [job("first", more(0))]);
  let held: readonly Delivery[] = [];
  let done = 0;
  const exchange = async () => {
    const settle = held.map((delivery) => ({ delivery, verdict: ACK }));
    const claim = { leaseId: leaseId(), max: BATCH, waitMs: 0 };
    held = (await queue.exchange!({ settle, renew: [], claim })).claimed?.deliveries ?? [];
    done += settle.length;
  };
  await exchange();
  await exchange();
  done = 0;
  await redis.server.command("CONFIG", "RESETSTAT");
  for (let from = 0; from < JOBS; from += BATCH) {
    const jobs = Array.from({ length: BATCH }, (_, n) => job(`j${from + n}`, more(from + n)));
    await queue.enqueue(leaseId(), jobs);
  }
  while (done < JOBS) await exchange();
  const stats = String(await redis.server.command("INFO", "commandstats"));
  let commands = 0;
  let scriptUs = 0;
  for (const [, name, calls, us] of stats.matchAll(/^cmdstat_(\S+?):calls=(\d+),usec=(\d+)/gm)) {
    if (name === "evalsha" || name === "eval") scriptUs += Number(us);
    else if (name !== "config|resetstat" && name !== "info") commands += Number(calls);
  }
  return { commandsPerJob: commands / JOBS, usPerJob: scriptUs / JOBS };
}

test("a job needs less than 1.1 commands, and less than 1.9 with keys", async () => {
  const plain = await cost(undefined, () => ({}));
  const table = {
    "no keys": plain,
    "an empty set of rules": await cost({}, () => ({})),
    "200 keys": await cost({}, (n) => ({ key: `k${n % 200}` })),
    "a key for each job": await cost({}, (n) => ({ key: `k${n}` })),
    "one key": await cost({}, () => ({ key: "k" })),
    "200 keys in order": await cost({ perKey: { ordered: true } }, (n) => ({ key: `k${n % 200}` })),
    "a rate": await cost({ rate: { jobs: 1e6, perMs: 60_000 } }, () => ({})),
    "a limit of running jobs": await cost({ running: 100 }, () => ({})),
  };
  console.table(table);
  expect(plain.commandsPerJob).toBeLessThan(1.1);
  expect(table["an empty set of rules"].commandsPerJob).toBe(plain.commandsPerJob);
  // The logs of `scripts/base/undo_log.ts` take one to three commands for each batch.
  expect(table["200 keys"].commandsPerJob).toBeLessThan(1.65 + 2 / BATCH);
  expect(table["a key for each job"].commandsPerJob).toBeLessThan(1.4 + 3 / BATCH);
  expect(table["200 keys in order"].commandsPerJob).toBeLessThan(1.7 + 2 / BATCH);
  expect(table["one key"].commandsPerJob).toBeLessThan(1.8 + 1 / BATCH);
});

test("remembering the key of an id takes two commands", async () => {
  const id = await cost({}, () => ({ dedupe: true }));
  const key = await cost({}, (n) => ({ key: `k${n % 200}` }));
  const both = await cost({}, (n) => ({ dedupe: true, key: `k${n % 200}` }));
  console.table({ id, key, both });
  // An id alone takes two commands at its job's end, and two for each batch.
  expect(both.commandsPerJob - key.commandsPerJob).toBeLessThan(2 + 2 + 3 / BATCH);
}, 60_000);
