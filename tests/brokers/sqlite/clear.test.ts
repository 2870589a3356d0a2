/** Tests that `clear` and `redrive` work in slices, and do not touch jobs that came after they began. */

import { Database } from "bun:sqlite";
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { DEAD, ids, idsOf, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import type { BrokerQueue, Delivery } from "../../../src/broker.ts";
import { Scratch } from "../../support/sqlite_scratch.ts";
import { SqliteTap } from "../../support/sqlite_tap.ts";

let scratch: Scratch;
let tap: SqliteTap;
let nowMs: number;
let queue: BrokerQueue;
let other: BrokerQueue;

beforeEach(async () => {
  scratch = new Scratch();
  tap = new SqliteTap();
  nowMs = 1_700_000_000_000;
  queue = await scratch.queue(scratch.database({}, tap.listen), () => nowMs);
  other = await scratch.queue(undefined, () => nowMs);
});
afterEach(() => scratch.remove());

/** Adds ready jobs. The first is `a1`. */
async function fill(count: number, delayMs = 0): Promise<void> {
  const all = idsOf("a", count).map((id) => job(id, { delayMs }));
  for (let at = 0; at < count; at += 1000) await put(other, ...all.slice(at, at + 1000));
}

async function bury(count: number): Promise<void> {
  await fill(count);
  for (let left = count; left > 0; left -= 1000) {
    await settle(other, await take(other, Math.min(left, 1000)), DEAD);
  }
}

/**
 * Between the first and the second slice, all jobs are removed and two others are added, which could take
 * their places.
 */
async function replaceAll(isSlice: (run: { sql: string }) => boolean, state: string): Promise<void> {
  while (tap.perTransaction(isSlice).length === 0) await new Promise((resolve) => setImmediate(resolve));
  const db = new Database(scratch.file);
  db.run("DELETE FROM eddy_jobs WHERE queue = 1");
  for (const id of ["new-1", "new-2"]) {
    db.run("INSERT INTO eddy_jobs (queue, state, id, body) VALUES (1, ?, ?, '{}')", [state, id]);
  }
  db.close();
}

const isClear = (run: { sql: string }) => run.sql.startsWith("DELETE FROM eddy_jobs");
const isRevival = (run: { sql: string }) => run.sql.includes("attempts = 0");

describe("clear", () => {
  test("works in slices, and keeps jobs that arrive between them", async () => {
    await fill(3500);
    const clearing = queue.clear!(["ready"]);
    await replaceAll(isClear, "ready");
    expect(await clearing).toBe(1000);
    expect(ids(await take(other))).toEqual(["new-1", "new-2"]);
  });

  test("has at most 1,000 jobs in a slice", async () => {
    await fill(3500);
    expect(await queue.clear!(["ready", "delayed", "dead"])).toBe(3500);
    expect(tap.perTransaction(isClear)).toEqual([1000, 1000, 1000, 500]);
  });

  test("has little more than 4 MiB in a slice", async () => {
    const body = "x".repeat(1024 * 1024);
    await put(other, ...idsOf("text", 6).map((id) => job(id, { body })));
    await put(other, ...idsOf("blob", 3).map((id) => job(id, { body: new Uint8Array(2 * 1024 * 1024) })));
    expect(await queue.clear!(["ready"])).toBe(9);
    expect(tap.perTransaction(isClear)).toEqual([4, 3, 2]);
  });

  test("includes jobs that become due meanwhile, but not jobs that are delayed meanwhile", async () => {
    await fill(1500, 1000);
    const clearing = queue.clear!(["ready", "delayed"]);
    nowMs += 1000;
    await put(other, job("new", { delayMs: 1000 }));
    expect(await clearing).toBe(1500);
    expect(await other.sizes!()).toMatchObject({ ready: 0, delayed: 1 });
  });

  test("leaves at most one marker row, which no command shows", async () => {
    for (let i = 0; i < 5; i += 1) {
      await put(other, "a");
      expect(await queue.clear!(["ready"])).toBe(1);
    }
    expect(await other.sizes!()).toEqual({ ready: 0, delayed: 0, held: 0, dead: 0, paused: false });
    expect(await other.peek!("dead", 10)).toEqual([]);
    const db = new Database(scratch.file);
    expect(db.query("SELECT count(*) AS n, min(queue) AS queue FROM eddy_jobs").get()).toEqual({
      n: 1,
      queue: 0,
    });
    db.close();
  });
});

describe("redrive", () => {
  test("works in slices, and leaves jobs that died meanwhile", async () => {
    await bury(2500);
    const redriving = queue.redrive!({ limit: Infinity });
    await replaceAll(isRevival, "dead");
    expect(await redriving).toBe(1000);
    expect(await other.sizes!()).toMatchObject({ ready: 0, dead: 2 });
  });

  test("has at most 1,000 jobs in a slice, applies the limit to all slices, and notifies watchers of each", async () => {
    await bury(2700);
    let wakes = 0;
    const watch = await queue.watch!(
      () => {
        wakes += 1;
      },
      () => {},
    );
    expect(await queue.redrive!({ limit: 2500 })).toBe(2500);
    await watch.close();
    expect(tap.perTransaction(isRevival)).toEqual([1000, 1000, 500]);
    expect(wakes).toBeGreaterThanOrEqual(3);
    expect(await other.sizes!()).toMatchObject({ ready: 2500, dead: 200 });
    expect(ids((await take(other, 2)) as Delivery[])).toEqual(["a1", "a2"]);
  });

  test("has little more than 4 MiB in a slice", async () => {
    const body = "x".repeat(1024 * 1024);
    await put(other, ...idsOf("big", 6).map((id) => job(id, { body })));
    await settle(other, await take(other, 6), DEAD);
    expect(await queue.redrive!({ ids: idsOf("big", 6), limit: 10 })).toBe(6);
    expect(tap.perTransaction(isRevival)).toEqual([4, 2]);
  });
});
