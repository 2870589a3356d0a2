/** Work that takes many scripts in a long queue, while workers go on: a recount, and new rules. */
import { expect, test } from "bun:test";
import { ACK, job, leaseId, put, RELEASE, RETRY } from "../../../adapters/conformance/steps.ts";
import type { BrokerQueue, Delivery, QueueRules } from "../../../src/broker.ts";
import { passRedisTime } from "../../support/redis_clock.ts";
import { LONG, redisForFile } from "../../support/redis_fixture.ts";
import { sized } from "../../support/sized.ts";
import { upstashForFile } from "../../support/upstash_model.ts";

const redis = redisForFile();
const upstash = upstashForFile(redis);
const KEYS = 900;
const HOUR = 3_600_000;

async function open(name: string, rules: QueueRules) {
  const queue = upstash.connect().queue(name, { ...LONG, leaseMs: 1_000 * HOUR, rules });
  await queue.open();
  return queue as Required<BrokerQueue>;
}

/** Returns a queue in which each key has the jobs 0 and 1. */
async function filled(rules: QueueRules) {
  const queue = await open(redis.name(), rules);
  for (const nth of [0, 1])
    await put(queue, ...Array.from({ length: KEYS }, (_, key) => job(`${key}-${nth}`, { key: String(key) })));
  return queue;
}

/** Claims as a drain does, until the queue says that nothing more is due. */
async function takeAll(queue: BrokerQueue): Promise<Delivery[]> {
  for (const held: Delivery[] = []; ;) {
    const { deliveries, nextDueMs } = await queue.claim({ leaseId: leaseId(), max: 100, waitMs: 0 });
    held.push(...deliveries);
    if (deliveries.length === 0 && nextDueMs !== 0) return held;
  }
}

test.each(
  sized(
    [0, 50],
    Array.from({ length: 30 }, (_, at) => at * 11),
  ),
)(
  "a recount keeps each key in order beside other work, with a stop at write %d",
  async (nth) => {
    const queue = await filled({ perKey: { ordered: true } });
    const prefix = `eddy:{${queue.name}}:`;
    const wrong = Array.from({ length: KEYS }, (_, key) => [
      String(key),
      key % 2 ? "3 2 0 1 0" : "0 0 0 1 0",
    ]);
    await upstash.send("HSET", `${prefix}lines`, ...wrong.flat(), "gone", "1 1 0 0 0");
    // In a queue of runs, a stop leaves no copies.
    await upstash.send("HSET", `${prefix}queue`, "runs", "1");
    await upstash.send("HDEL", `${prefix}queue`, "counted");
    upstash.refuse({ kind: "stop", nth });

    const verdicts = [ACK, RELEASE, ACK, RETRY, ACK, { kind: "retry", delayMs: HOUR }] as const;
    const done = new Set<string>();
    let held: readonly Delivery[] = [];
    let steps = 0;
    for (let round = 0; round < 200 && done.size < 2 * KEYS; round++) {
      const settle = held.map((delivery, at) => ({
        delivery,
        verdict: round < 30 ? verdicts[at % 6]! : ACK,
      }));
      const request = {
        settle,
        renew: [],
        claim: { leaseId: leaseId(), max: round < 30 ? 12 : 100, waitMs: 0 },
      };
      held = (await queue.exchange(request).catch(() => queue.exchange(request))).claimed!.deliveries;
      for (const { delivery, verdict } of settle) if (verdict === ACK) done.add(delivery.id);
      expect(
        held.filter(({ id, key }) => done.has(id) || (id.endsWith("-1") && !done.has(`${key}-0`))),
      ).toEqual([]);
      if ((await upstash.send("HGET", `${prefix}queue`, "walk")).result) steps += 1;
      if (round % 5 === 2) await passRedisTime(redis.server, HOUR);
    }
    expect(steps).toBeGreaterThan(3);
    expect(done.size).toBe(2 * KEYS);
    expect(await redis.server.command("EXISTS", `${prefix}lines`, `${prefix}tally`, `${prefix}waiting`)).toBe(
      0,
    );
  },
  120_000,
);

test.each<[string, QueueRules["perKey"], QueueRules["perKey"]]>([
  ["a higher limit", { running: 1 }, { running: 2 }],
  ["the end of a rate", { rate: { jobs: 1, perMs: HOUR } }, undefined],
])(
  "%s reaches every key",
  async (_, before, perKey) => {
    const queue = await filled({ perKey: before });
    expect(await takeAll(queue)).toHaveLength(KEYS);
    expect(await takeAll(await open(queue.name, { perKey }))).toHaveLength(KEYS);
  },
  120_000,
);
