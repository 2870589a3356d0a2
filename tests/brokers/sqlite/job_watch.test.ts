/** Tests which commits notify the watcher of a job, on the same connection and on another one. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { join } from "node:path";
import { ACK, job, put, settle, take, takeOne } from "../../../adapters/conformance/steps.ts";
import type { BrokerQueue } from "../../../src/broker.ts";
import { eventually } from "../../support/eventually.ts";
import { Scratch, SETTINGS } from "../../support/sqlite_scratch.ts";
import { SqliteTap } from "../../support/sqlite_tap.ts";

let scratch: Scratch;
beforeEach(() => {
  scratch = new Scratch();
});
afterEach(() => scratch.remove());

async function watching(queue: BrokerQueue, id: string, endsOnly: boolean) {
  const seen = { calls: 0 };
  const watch = await queue.watchJob!(id, { endsOnly, forMs: 60_000, onChange: () => (seen.calls += 1) });
  const reported = (calls: number) =>
    eventually(
      () => seen.calls,
      (now) => now >= calls,
    );
  return Object.assign(seen, { watch, reported });
}

test("a connection reports its own verdicts and cancels before they return, and only for that job", async () => {
  const queue = await scratch.queue();
  await put(queue, "a", "b", "c");
  const [a, b] = await take(queue);
  const [end, any] = [await watching(queue, "a", true), await watching(queue, "a", false)];
  const cancelled = await watching(queue, "c", true);
  await settle(queue, [b!], ACK);
  await queue.settle([{ delivery: a!, verdict: { kind: "save", saved: "1" } }]);
  expect([end.calls, any.calls, cancelled.calls]).toEqual([0, 1, 0]);
  await settle(queue, [a!], ACK);
  await queue.cancel!("c");
  expect([end.calls, any.calls, cancelled.calls]).toEqual([1, 2, 1]);
});

test("commits of another connection notify only the watchers of the job that they changed", async () => {
  const [queue, other] = [await scratch.queue(), await scratch.queue()];
  await put(other, "a", "b", job("idle", { delayMs: 60_000 }));
  const [a, b] = await take(other);
  const [end, idle] = [await watching(queue, "a", true), await watching(queue, "idle", false)];
  const any = await watching(queue, "a", false);
  await settle(other, [b!], ACK);
  for (const [index, saved] of ["1", "2"].entries()) {
    await other.settle([{ delivery: a!, verdict: { kind: "save", saved } }]);
    await any.reported(index + 1);
  }
  expect([end.calls, idle.calls, any.calls]).toEqual([0, 0, 2]);
});

test("a job is reported that this connection adds and another one removes before the next check", async () => {
  const [queue, other] = [await scratch.queue(), await scratch.queue()];
  const end = await watching(queue, "a", true);
  await put(queue, "a");
  end.calls = 0;
  await other.cancel!("a");
  expect(await end.reported(1)).toBe(1);
});

test("the ack of another process is reported, and the watch writes nothing", async () => {
  const tap = new SqliteTap();
  const queue = await scratch.queue(scratch.database({}, tap.listen));
  await put(queue, "a");
  tap.runs.length = 0;
  const end = await watching(queue, "a", true);
  const script = join(import.meta.dir, "../../support/sqlite_child.ts");
  await using _child = Bun.spawn([process.execPath, script, "consume", scratch.file], { stdout: "ignore" });
  await end.reported(1);
  expect(await queue.find!("a")).toBeUndefined();
  expect(tap.runs.filter(({ sql }) => /^(INSERT|UPDATE|DELETE)/.test(sql))).toEqual([]);
});

test("the watch of a job goes on when the watch of its queue is closed", async () => {
  const [queue, other] = [await scratch.queue(), await scratch.queue()];
  await put(other, "a");
  const delivery = await takeOne(other);
  const end = await watching(queue, "a", true);
  const ignore = () => {};
  await (await queue.watch!(ignore, ignore)).close();
  await settle(other, [delivery], ACK);
  expect(await end.reported(1)).toBe(1);
});

test("when the broker closes, the watcher is notified and has to poll", async () => {
  const broker = scratch.broker();
  const queue = broker.queue("work", SETTINGS);
  await queue.open();
  const end = await watching(queue, "a", true);
  expect(end.watch.isPolling?.()).toBe(false);
  await broker.close();
  expect([end.calls, end.watch.isPolling?.()]).toEqual([1, true]);
});

test("a file cannot publish, because other processes would not hear it", async () => {
  expect((await scratch.queue()).publish).toBeUndefined();
});
