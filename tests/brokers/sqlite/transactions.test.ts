/** Tests the order of transactions when there are several connections to a file. */
import { Database } from "bun:sqlite";
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { claim, ids, put, take } from "../../../adapters/conformance/steps.ts";
import { TransactionQueue } from "../../../adapters/sqlite/connection/transactions.ts";
import { BrokerError } from "../../../src/errors.ts";
import { Scratch } from "../../support/sqlite_scratch.ts";

describe("while another connection is writing", () => {
  let scratch: Scratch;
  let blocker: Database;
  beforeEach(() => {
    scratch = new Scratch();
  });
  afterEach(async () => {
    blocker.close();
    await scratch.remove();
  });

  function block(): void {
    blocker = new Database(scratch.file);
    blocker.run("BEGIN IMMEDIATE");
  }

  test("the process is not blocked, and waiting calls run afterwards in their order", async () => {
    const queue = await scratch.queue(scratch.database({ busyTimeoutMs: 60_000 }));
    block();
    const answered: string[] = [];
    const puts = ["a", "b", "c"].map((id) => put(queue, id).then(() => answered.push(id)));
    // A timer, which cannot fire while SQLite blocks the process.
    await new Promise((resolve) => setTimeout(resolve, 0));
    expect(answered).toEqual([]);
    blocker.run("ROLLBACK");
    puts.push(put(queue, "d").then(() => answered.push("d")));
    await Promise.all(puts);
    expect(answered).toEqual(["a", "b", "c", "d"]);
    expect(ids(await take(queue))).toEqual(["a", "b", "c", "d"]);
  });

  test("calls that only read do not wait", async () => {
    const queue = await scratch.queue(scratch.database({ busyTimeoutMs: 60_000 }));
    await put(queue, "a");
    block();
    expect(await queue.sizes!()).toMatchObject({ ready: 1 });
  });

  test("each waiting call has its own time limit", async () => {
    const queue = await scratch.queue(scratch.database({ busyTimeoutMs: 30 }));
    block();
    for (const result of await Promise.allSettled([claim(queue, 1), claim(queue, 1)])) {
      expect(result.status).toBe("rejected");
      const { reason } = result as PromiseRejectedResult;
      expect(reason).toBeInstanceOf(BrokerError);
      expect(reason.message).toContain("another process has kept a transaction open");
    }
  });

  test("closing the broker rejects the waiting calls", async () => {
    const broker = scratch.broker(scratch.database({ busyTimeoutMs: 60_000 }));
    const queue = broker.queue("work", { leaseMs: 30_000, requestTimeoutMs: 5000, dedupeWindowMs: 60_000 });
    await queue.open();
    block();
    const waiting = put(queue, "a");
    await broker.close();
    await expect(waiting).rejects.toThrow("the broker is closed");
    await waiting.catch(() => {});
  });
});

describe("a queue of transactions", () => {
  const BUSY = new Error("busy");
  const transactions = (busyTimeoutMs = 60_000) =>
    new TransactionQueue({ busyTimeoutMs, isBusy: (error) => error === BUSY });

  test("a transaction runs before the call returns if nothing is in its way", () => {
    let ran = false;
    void transactions().run(() => {
      ran = true;
    });
    expect(ran).toBe(true);
  });

  test("a transaction behind others of the same connection has its full time afterwards", async () => {
    const all = transactions(500);
    let ahead = 0;
    const first = all.run(() => {
      ahead += 1;
      if (ahead === 1) throw BUSY;
      const until = performance.now() + 600;
      while (performance.now() < until);
    });
    let behind = 0;
    const second = all.run(() => {
      behind += 1;
      if (behind === 1) throw BUSY;
      return "through";
    });
    await first;
    expect(await second).toBe("through");
  });

  test("any other error ends the wait, and the next transaction runs", async () => {
    const all = transactions();
    let tries = 0;
    const failing = all.run(() => {
      tries += 1;
      throw tries === 1 ? BUSY : new Error("on purpose");
    });
    const next = all.run(() => "next");
    await expect(failing).rejects.toThrow("on purpose");
    expect(await next).toBe("next");
    expect(tries).toBe(2);
  });
});
