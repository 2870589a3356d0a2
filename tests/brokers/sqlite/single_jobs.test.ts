/** Tests what SQLite does for single jobs beyond the contract: costs, a full disk, old finished jobs. */

import { Database } from "bun:sqlite";
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { ACK, ids, idsOf, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import type { BrokerQueue, Delivery, FollowUp, Settlement, Verdict, Watch } from "../../../src/broker.ts";
import { errorOf, Scratch } from "../../support/sqlite_scratch.ts";
import { SqliteTap } from "../../support/sqlite_tap.ts";

let scratch: Scratch;
let tap: SqliteTap;
let nowMs: number;
let queue: BrokerQueue;

beforeEach(async () => {
  scratch = new Scratch();
  tap = new SqliteTap();
  nowMs = 1_700_000_000_000;
  queue = await scratch.queue(scratch.database({}, tap.listen), () => nowMs);
});
afterEach(() => scratch.remove());

/** Runs one statement as another program. */
function sql(text: string): Record<string, unknown>[] {
  const db = new Database(scratch.file);
  const rows = db.query(text).all() as Record<string, unknown>[];
  db.close();
  return rows;
}

function keeping(most: number, forMs = 1000): Verdict {
  return { kind: "ack", keep: { forMs, most } };
}

/** Adds many ready jobs to a queue of the file, `a1` first. */
function fill(number: number, count: number): void {
  sql(`WITH RECURSIVE counted (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM counted WHERE n < ${count})
    INSERT INTO eddy_jobs (queue, id, body) SELECT ${number}, 'a' || n, '' FROM counted`);
}

test("a job that uses none of it costs no further statement", async () => {
  await put(queue, ...idsOf("a", 32));
  const deliveries = await take(queue, 16);
  tap.runs.length = 0;
  await queue.exchange!({
    settle: deliveries.map((delivery) => ({ delivery, verdict: ACK })),
    renew: [],
    claim: { leaseId: "next", max: 16, waitMs: 0 },
  });
  // One for each ack, and 12 for the leases and the claim.
  expect(tap.runs.length).toBe(28);
});

describe("a search for an id", () => {
  test("reads no other jobs, for generated, chosen and absent ids", async () => {
    fill(1, 30_000);
    await put(queue, job("own", { dedupe: true }));
    tap.runs.length = 0;
    for (const id of ["a1", "a1023", "a1024", "a30000", "own"]) expect((await queue.find!(id))?.id).toBe(id);
    expect(await queue.cancel!("absent")).toBeUndefined();
    // The index entry, the row and the body of each.
    expect(tap.runs.flatMap(({ rows }) => rows)).toHaveLength(15);
  });

  test("finds one of many jobs that are due at the same time", async () => {
    fill(1, 3000);
    sql(`UPDATE eddy_jobs SET state = 'delayed', due_at = ${nowMs + 1000}`);
    expect(await queue.runNow!("a2500")).toBe("delayed");
    expect(ids(await take(queue))).toEqual(["a2500"]);
  });
});

test("expired ids and key rates do not pile up when each job has both", async () => {
  const rules = { perKey: { rate: { jobs: 1, perMs: 1000 } } };
  const limited = await scratch.queue(undefined, () => nowMs, { rules });
  for (let round = 0; round < 5; round += 1) {
    await put(limited, ...idsOf(`${round}.`, 100).map((id) => job(id, { dedupe: true, key: id })));
    await settle(limited, await take(limited, 100), ACK);
    nowMs += 3_600_000;
  }
  expect(sql("SELECT count(*) AS n FROM eddy_seen")).toEqual([{ n: 201 }]);
});

describe("watchers learn of a cancelled job", () => {
  let told: string[];
  let watch: Watch;

  beforeEach(async () => {
    told = [];
    watch = await queue.watch!(
      () => {},
      () => {},
      (id) => told.push(id),
    );
  });
  afterEach(() => watch.close());

  test("once, whichever connection cancels it", async () => {
    const other = await scratch.queue(undefined, () => nowMs);
    await put(queue, "a", "b", "c");
    await take(queue, 3);
    await queue.cancel!("a");
    for (const id of ["b", "c"]) {
      await other.cancel!(id);
      while (told.at(-1) !== id) await new Promise((resolve) => setTimeout(resolve, 2));
    }
    expect(told).toEqual(["a", "b", "c"]);
  });

  test("again if a later job has its id, and its lease the number of a forgotten one", async () => {
    for (let i = 0; i < 2; i += 1) {
      await put(queue, "a");
      await take(queue);
      expect(await queue.cancel!("a")).toBe("held");
      // The lease ends with the first claim, and is forgotten with the next one that finds a job.
      nowMs += 30_000;
      await take(queue);
      nowMs += 60_000;
    }
    expect(told).toEqual(["a", "a"]);
  });
});

test("renewals report a cancelled job until its lease ends, also when the other jobs are done", async () => {
  await put(queue, "a", "b");
  const [a, b] = (await take(queue)) as [Delivery, Delivery];
  await queue.cancel!("a");
  await settle(queue, [b], ACK);
  for (let i = 0; i < 2; i += 1) expect(await queue.renew([a.leaseId])).toEqual([{ cancelled: ["a"] }]);
  nowMs += 30_000;
  await take(queue);
  expect(await queue.renew([a.leaseId])).toEqual(["lost"]);
});

test("the ids of follow-ups are forgotten after their window, although nothing else is enqueued", async () => {
  await put(queue, "first");
  for (let round = 1; round <= 2; round += 1) {
    for (let i = 0; i < 40; i += 1) {
      const next = { queue: queue.name, job: job(`a${round}.${i}`, { dedupe: true }), dedupeWindowMs: 1000 };
      await settle(queue, await take(queue), { kind: "ack", enqueue: [next] });
    }
    nowMs += 1000;
  }
  expect(sql("SELECT count(*) AS n FROM eddy_seen WHERE kind = 'job'")[0]?.n).toBeLessThanOrEqual(40);
});

describe("finished jobs", () => {
  test("are deleted after their time, a few with each request, or by a clear", async () => {
    const stored = () => sql("SELECT count(*) AS n FROM eddy_done")[0]?.n;
    await put(queue, ...idsOf("a", 32));
    await settle(queue, await take(queue, 30), keeping(100));
    nowMs += 1000;
    expect(await queue.peek!("done", 100)).toEqual([]);
    for (const left of [22, 14]) {
      await settle(queue, await take(queue, 1), keeping(100));
      expect(stored()).toBe(left);
    }
    expect(await queue.clear!(["done"])).toBe(2);
    expect(stored()).toBe(0);
  });

  test("become fewer in steps if the limit was lowered", async () => {
    await put(queue, ...idsOf("a", 32));
    await settle(queue, await take(queue, 30), keeping(100));
    const counts: number[] = [];
    for (let i = 0; i < 2; i += 1) {
      await settle(queue, await take(queue, 1), keeping(15));
      counts.push((await queue.peek!("done", 100)).length);
    }
    expect(counts).toEqual([22, 15]);
  });

  test("are kept once for each id, the newest", async () => {
    for (const result of ["1", "2"]) {
      await put(queue, "a", "b");
      await settle(queue, await take(queue), { kind: "ack", keep: { forMs: 1000, most: 3, result } });
    }
    expect(ids(await queue.peek!("done", 10))).toEqual(["b", "a"]);
    expect((await queue.find!("a"))?.result).toBe("2");
  });
});

describe("if the database may not grow", () => {
  const LARGE = "x".repeat(400_000);

  /** Puts jobs and claims them. After that, the database is full. */
  async function claimed(...bodies: string[]): Promise<readonly Delivery[]> {
    await put(queue, ...bodies.map((body, i) => job(`a${i + 1}`, { body })));
    const deliveries = await take(queue);
    tap.driver?.exec(`PRAGMA max_page_count = ${tap.driver.prepare("PRAGMA page_count").get()?.page_count}`);
    return deliveries;
  }

  function adding(body: string): Verdict {
    const followUp: FollowUp = { queue: queue.name, job: job("next", { body }), dedupeWindowMs: 0 };
    return { kind: "ack", enqueue: [followUp] };
  }

  test("an ack counts although its job cannot be kept", async () => {
    const [a] = (await claimed("")) as [Delivery];
    const verdict: Verdict = { kind: "ack", keep: { forMs: 1000, most: 10, result: JSON.stringify(LARGE) } };
    expect(await queue.exchange!({ settle: [{ delivery: a, verdict }], renew: [] })).toMatchObject({
      settled: ["done"],
      warnings: [{ jobId: "a1", message: expect.stringContaining("nor its result was kept") }],
    });
    expect(await queue.find!("a1")).toBeUndefined();
  });

  test("acks that make room come before those that need it", async () => {
    const [a, b] = (await claimed("", LARGE)) as [Delivery, Delivery];
    const settlements: Settlement[] = [
      { delivery: a, verdict: adding(LARGE) },
      { delivery: b, verdict: ACK },
    ];
    expect(await queue.settle(settlements)).toEqual(["done", "done"]);
    expect(ids(await take(queue))).toEqual(["next"]);
  });

  test.each<[string, Settlement["verdict"]]>([
    ["save", { kind: "save", saved: LARGE }],
    ["retry", { kind: "retry", delayMs: 0, saved: LARGE }],
  ])("a %s whose text does not fit holds up no other", async (_, verdict) => {
    const [a, b] = (await claimed("", "")) as [Delivery, Delivery];
    const settlements: Settlement[] = [
      { delivery: a, verdict },
      { delivery: b, verdict: ACK },
    ];
    expect((await errorOf(queue.settle(settlements))).message).toContain("the disk is full");
    expect(ids(await queue.peek!("held", 10))).toEqual(["a1"]);
    tap.driver?.exec("PRAGMA max_page_count = 100000");
    expect(await queue.settle(settlements)).toEqual(["done", "done"]);
    expect((await queue.find!("a1"))?.saved).toBe(LARGE);
  });

  test("an ack whose new job does not fit can be sent again later, and holds up no other", async () => {
    const [a, b] = (await claimed("", "")) as [Delivery, Delivery];
    const settlements: Settlement[] = [
      { delivery: a, verdict: adding(LARGE) },
      { delivery: b, verdict: ACK },
    ];
    expect((await errorOf(queue.settle(settlements))).message).toContain("the disk is full");
    expect(ids(await queue.peek!("held", 10))).toEqual(["a1"]);
    tap.driver?.exec("PRAGMA max_page_count = 100000");
    expect(await queue.settle(settlements)).toEqual(["done", "done"]);
    expect(ids(await take(queue))).toEqual(["next"]);
  });
});
