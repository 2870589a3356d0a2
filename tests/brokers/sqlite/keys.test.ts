/** Tests keys and limits in SQLite: which workers are woken, and the cost of a key with very many jobs. */

import { Database } from "bun:sqlite";
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { ACK, claim, DEAD, ids, idsOf, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import type { BrokerQueue, Delivery, QueueRules, Verdict } from "../../../src/broker.ts";
import { Scratch, SETTINGS } from "../../support/sqlite_scratch.ts";
import { SqliteTap } from "../../support/sqlite_tap.ts";

let scratch: Scratch;
let nowMs: number;
beforeEach(() => {
  scratch = new Scratch();
  nowMs = 1_700_000_000_000;
});
afterEach(() => scratch.remove());

const ofKey = (key: string, count: number, more = {}) =>
  idsOf(key, count).map((id) => job(id, { key, ...more }));

describe("an idle worker", () => {
  /** Opens a queue with rules, and watches it through another connection or the same one. */
  async function watched(rules: QueueRules, isShared: boolean) {
    const broker = scratch.broker(undefined, () => nowMs);
    const queue = broker.queue("work", { ...SETTINGS, rules });
    await queue.open();
    const idle = isShared ? broker.queue("work", SETTINGS) : await scratch.queue(undefined, () => nowMs);
    await idle.open();
    let wakes = 0;
    const watch = await idle.watch!(
      () => {
        wakes += 1;
      },
      () => {},
    );
    /** Waits for several checks of the watch. Returns how often it was woken since the last call. */
    const wakesSince = async () => {
      for (let i = 0; i < 6; i += 1) await new Promise((resolve) => setTimeout(resolve, 5));
      const since = wakes;
      wakes = 0;
      return since;
    };
    return { queue, idle, wakesSince, close: () => watch.close() };
  }

  const cases: readonly (readonly [string, QueueRules, Verdict, boolean])[] = [
    ["of its own process", { perKey: { ordered: true } }, ACK, true],
    ["of another process", { perKey: { ordered: true } }, ACK, false],
    ["of its own process", { perKey: { running: 1 } }, DEAD, true],
    ["of its own process", { running: 1 }, ACK, true],
    ["of another process", { running: 1 }, ACK, false],
  ];
  test.each(cases)(
    "is woken when a verdict %s makes room for a job: %j",
    async (_, rules, verdict, isShared) => {
      const { queue, idle, wakesSince, close } = await watched(rules, isShared);
      await put(queue, ...ofKey("a", 3));
      const held = await take(queue);
      expect(ids(held)).toEqual(["a1"]);
      await wakesSince();
      await queue.renew(held.map(({ leaseId }) => leaseId));
      expect(await wakesSince()).toBe(0);
      await settle(queue, held, verdict);
      expect(await wakesSince()).toBeGreaterThan(0);
      expect(ids(await take(idle))).toEqual(["a2"]);
      await close();
    },
  );

  test("of another process learns of a job during a pause once, with the end of the pause", async () => {
    const { queue, idle, wakesSince, close } = await watched({}, false);
    await queue.pause!(5000);
    await put(queue, "a");
    expect(await wakesSince()).toBe(1);
    expect((await claim(idle, 1)).nextDueMs).toBe(5000);
    await put(queue, "b");
    expect(await wakesSince()).toBe(0);
    await close();
  });

  test("is not woken by a busy one that uses up the limit again and again", async () => {
    const { queue, wakesSince, close } = await watched({ running: 1 }, false);
    await put(queue, ...idsOf("a", 10));
    let held = await take(queue, 1);
    await wakesSince();
    for (let i = 0; i < 5; i += 1) {
      const { claimed } = await queue.exchange!({
        settle: held.map((delivery) => ({ delivery, verdict: ACK })),
        renew: [],
        claim: { leaseId: `lease-${i}`, max: 1, waitMs: 0 },
      });
      held = claimed?.deliveries as Delivery[];
      expect(held).toHaveLength(1);
      expect(await wakesSince()).toBe(0);
    }
    await close();
  });
});

describe("a key with very many jobs", () => {
  let tap: SqliteTap;
  let queue: BrokerQueue;
  beforeEach(async () => {
    tap = new SqliteTap();
    queue = await scratch.queue(scratch.database({}, tap.listen), () => nowMs);
  });

  test("costs a claim no more than one with few, and holds up nobody", async () => {
    const rowsOfClaim = async () => {
      tap.runs.length = 0;
      expect(ids(await take(queue, 3))).toHaveLength(3);
      return tap.runs.reduce((sum, { rows }) => sum + rows.length, 0);
    };
    await put(queue, ...ofKey("few", 4));
    const few = await rowsOfClaim();
    await queue.clear!(["ready"]);
    await put(queue, ...ofKey("many", 1));
    const db = new Database(scratch.file);
    db.run(`WITH RECURSIVE counted (n) AS (SELECT 2 UNION ALL SELECT n + 1 FROM counted WHERE n < 100000)
      INSERT INTO eddy_jobs (queue, state, id, body, key, turn) SELECT 1, 'held', 'many' || n, '', 'many', 1 FROM counted`);
    db.close();
    expect(await rowsOfClaim()).toBe(few);
    await put(queue, "other");
    expect(ids(await take(queue, 2))).toEqual(["many4", "other"]);
    expect(await queue.sizes!()).toMatchObject({ ready: 99_996, waiting: 99_995, held: 8 });
    expect(ids((await queue.peek!("ready", 3)) ?? [])).toEqual(["many5", "many6", "many7"]);
    expect((await queue.find!("many99999"))?.state).toBe("ready");
    expect(await queue.clear!(["ready"])).toBe(99_996);
  });
});

test("the limit in bytes of a claim also counts the next jobs of the same keys", async () => {
  const queue = await scratch.queue(undefined, () => nowMs);
  await put(queue, ...ofKey("a", 3, { body: "x".repeat(40) }), ...ofKey("b", 3, { body: "x".repeat(40) }));
  const { deliveries, nextDueMs } = await queue.claim({ leaseId: "one", max: 10, maxBytes: 130, waitMs: 0 });
  expect(ids(deliveries)).toEqual(["a1", "b1", "a2"]);
  expect(nextDueMs).toBe(0);
});

test("new rules apply to the jobs that wait already", async () => {
  const queue = await scratch.queue(undefined, () => nowMs, { rules: { perKey: { running: 1 } } });
  await put(queue, ...ofKey("a", 3), ...ofKey("b", 3));
  expect(ids(await take(queue))).toEqual(["a1", "b1"]);
  await scratch.queue(undefined, () => nowMs, { rules: { perKey: { running: 2 } } });
  expect(ids(await take(queue))).toEqual(["a2", "b2"]);
});
