// needs: postgres, redis
/** A job starts in the process that enqueues it, and its result comes without another request. */
import { afterAll, describe, expect, test } from "bun:test";
import { AsyncLocalStorage } from "node:async_hooks";
import { RedisTcpBroker } from "../../../adapters/redis/tcp/mod.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import {
  type Broker,
  type BrokerQueue,
  type Delivery,
  JobCancelledError,
  type QueueHandler,
} from "../../../src/mod.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { startRedis } from "../../support/redis_server.ts";
import { until } from "../../support/until.ts";

type Verb = (...args: unknown[]) => Promise<unknown>;

const postgres = await startPostgres();
const redis = await startRedis();
afterAll(() => Promise.all([postgres.stop(), redis.stop()]));

const STORES = {
  Postgres: () => postgres.connect(),
  "Redis over TCP": () => new RedisTcpBroker({ url: redis.url, onWarning() {} }),
};
let queues = 0;
const newName = () => `q${++queues}`;

/** Starts an app that hears of new work only after seconds, and never of a cancel. */
async function deafApp(connect: () => Broker, handlers: QueueHandler[]) {
  const broker = connect();
  const calls: string[] = [];
  let inFlight = 0;
  const open = broker.queue.bind(broker);
  broker.queue = (name, settings) => {
    const opened = open(name, settings) as BrokerQueue & Record<string, Verb>;
    const watch = opened.watch?.bind(opened) as NonNullable<BrokerQueue["watch"]>;
    opened.watch = (onWake, onEnd) => watch(() => void setTimeout(onWake, 3_000).unref(), onEnd);
    for (const verb of ["enqueue", "exchange", "find", "watchJob"]) {
      const call = (opened[verb] as Verb).bind(opened);
      opened[verb] = (...args) => {
        calls.push(verb);
        inFlight++;
        return call(...args).finally(() => inFlight--);
      };
    }
    return opened;
  };
  const errors: unknown[] = [];
  const jobs = createJobs({
    broker: () => broker,
    queues: handlers,
    history: false,
    log() {},
    onError: (e) => void errors.push(e),
  });
  const worker = await jobs.start();
  const idle = () =>
    until("the worker is idle", async () => {
      // A worker whose timers are overdue takes no claim along.
      const before = calls.length;
      await Bun.sleep(150);
      return calls.length === before && inFlight === 0 && worker.stats().every(({ held }) => held === 0);
    });
  // The first enqueue checks the broker.
  for (const one of handlers) await jobs.enqueue(one.queue, null, { delay: "1h" });
  await idle();
  calls.length = 0;
  const other = createJobs({ broker: connect, log() {} });
  return {
    jobs,
    other,
    broker,
    calls,
    errors,
    idle,
    async [Symbol.asyncDispose]() {
      await Promise.all([jobs.close(), other.close()]);
    },
  };
}

/** No poll comes within a test. */
const RARE = { safetyPollMs: 600_000, keepDone: {} };

describe.each(Object.entries(STORES))("%s", (_, connect) => {
  test("an enqueue takes a claim along, and the ack brings the result", async () => {
    const double = queue<number>(newName()).handle((job) => ({ n: job.body * 2 }), RARE);
    await using app = await deafApp(connect, [double]);
    const { id } = await app.jobs.enqueue(double, 21);
    expect(app.calls.slice(0, 2)).toEqual(["enqueue", "exchange"]);
    expect(await app.jobs.result(double, id)).toEqual({ n: 42 });
    expect(app.calls).not.toContain("find");
    expect(await app.other.result(double, id)).toEqual({ n: 42 });
  });

  test("several jobs are left to all workers", async () => {
    const work = queue(newName()).handle(() => {}, { ...RARE, concurrency: 2 });
    await using app = await deafApp(connect, [work]);
    await app.jobs.enqueueMany(work, [{ body: 1 }, { body: 2 }, { body: 3 }]);
    expect(app.calls).toEqual(["enqueue"]);
  });

  test("a run's result keeps its types, and a failure is read from the store", async () => {
    const dated = queue(newName()).workflow((run) => {
      if (run.body === "fail") throw new Error("No such day");
      return run.step("day", () => new Date(5));
    }, RARE);
    await using app = await deafApp(connect, [dated]);
    const resultOf = async (body: string) => app.jobs.result(dated, (await app.jobs.enqueue(dated, body)).id);
    expect(await resultOf("work")).toEqual(new Date(5));
    await app.idle();
    await expect(resultOf("fail")).rejects.toThrow("No such day");
  });

  test("a child and its answer each take the other queue's claim along", async () => {
    const child = queue<number>(newName()).workflow((run) => run.step("add", () => run.body + 1), RARE);
    const parent = queue(newName()).workflow(async (run) => {
      let sum = 0;
      for (let n = 0; n < 20; n++) sum = await run.invoke(`child ${n}`, child, sum);
      return sum;
    }, RARE);
    await using app = await deafApp(connect, [parent, child]);
    let pairs = 0;
    const { together } = app.broker;
    Object.defineProperty(app.broker, "together", {
      value: (send: () => void) => {
        pairs++;
        together?.(send);
      },
    });
    const { id } = await app.jobs.enqueue(parent, null);
    expect(await app.other.result(parent, id)).toBe(20);
    // A queue's own claim may be in flight just then.
    expect(pairs).toBeGreaterThan(1 + 20);
  });

  test("older and more urgent jobs go first, and a pause holds", async () => {
    const ran: string[] = [];
    const line = queue<string>(newName()).handle((job) => ran.push(job.body), { ...RARE, concurrency: 1 });
    await using app = await deafApp(connect, [line]);
    await app.other.pauseQueue(line);
    await app.jobs.enqueue(line, "while paused");
    await app.idle();
    expect(ran).toEqual([]);
    await app.other.enqueue(line, "urgent", { priority: "high" });
    await app.other.resumeQueue(line);
    const { id } = await app.jobs.enqueue(line, "last");
    expect(await app.jobs.result(line, id)).toBe(3);
    expect(ran).toEqual(["urgent", "while paused", "last"]);
  });

  test("a limit holds", async () => {
    const gate = Promise.withResolvers<void>();
    const options = { ...RARE, concurrency: 4, limits: { running: 1 } };
    const limited = queue(newName()).handle(() => gate.promise, options);
    await using app = await deafApp(connect, [limited]);
    for (const n of [1, 2, 3]) await app.jobs.enqueue(limited, n);
    await until("a job runs", async () => (await app.other.counts(limited)).running > 0);
    expect(await app.other.counts(limited)).toMatchObject({ running: 1, ready: 2 });
    gate.resolve();
  });

  test("a job that was cancelled behind its worker's back has no result", async () => {
    const gate = Promise.withResolvers<string>();
    const slow = queue(newName()).handle(() => gate.promise, RARE);
    await using app = await deafApp(connect, [slow]);
    const { id } = await app.jobs.enqueue(slow, null);
    const result = app.jobs.result(slow, id).catch((error) => error);
    expect(await app.other.cancel(slow, id)).toBe("held");
    gate.resolve("too late");
    expect(await result).toBeInstanceOf(JobCancelledError);
  });

  test("a caller gets the result of the newer job with a unique id", async () => {
    const gate = Promise.withResolvers<void>();
    const sync = queue(newName()).handle((job) => gate.promise.then(() => job.body), {
      ...RARE,
      concurrency: 1,
    });
    await using app = await deafApp(connect, [sync]);
    for (const body of ["first", "second"])
      await app.jobs.enqueue(sync, body, { id: "x", unique: "untilStarted" });
    const result = app.jobs.result(sync, "x");
    gate.resolve();
    expect(await result).toBe("second");
  });

  test("a result is written outside the context of any caller", async () => {
    const tenant = new AsyncLocalStorage<string>();
    const lazy = queue(newName()).handle(async () => ({ toJSON: () => tenant.getStore() ?? "nobody" }), RARE);
    await using app = await deafApp(connect, [lazy]);
    const { id } = await tenant.run("acme", () => app.jobs.enqueue(lazy, null));
    expect<unknown>(await app.jobs.result(lazy, id)).toBe("nobody");
  });

  test("a wait for a job that runs here obeys its timeout and its signal", async () => {
    const gate = Promise.withResolvers<void>();
    const slow = queue(newName()).handle(() => gate.promise, RARE);
    await using app = await deafApp(connect, [slow]);
    const { id } = await app.jobs.enqueue(slow, null);
    await expect(app.jobs.result(slow, id, { timeout: 30 })).rejects.toThrow("30 ms");
    const signal = AbortSignal.abort(new Error("The visitor has left"));
    await expect(app.jobs.result(slow, id, { signal })).rejects.toThrow("The visitor has left");
    gate.resolve();
  });
});

describe("a pair of calls on Postgres", () => {
  test("the enqueue does not wait for a lock that the claim needs", async () => {
    const name = newName();
    const limited = queue(name).handle(() => "ran", { ...RARE, limits: { running: 5 } });
    await using app = await deafApp(STORES.Postgres, [limited]);
    const sql = postgres.client(1);
    const { id } = await sql.begin(async (locking) => {
      await locking`select from eddy.queues where name = ${name} for no key update`;
      return await app.jobs.enqueue(limited, null);
    });
    await sql.end();
    expect(await app.jobs.result(limited, id)).toBe("ran");
    expect(app.errors).toEqual([]);
  });

  test.each([
    ["is not told of an answer that the second call has delivered", "", 0],
    ["is told of one that is still on its way", "no such queue", 1],
  ])("a parent's worker %s", async (_, fault, told) => {
    const [child, parent] = [newName(), newName()];
    const broker = postgres.connect();
    const settings = { leaseMs: 60_000, requestTimeoutMs: 30_000, dedupeWindowMs: 0 };
    const [children, parents] = [broker.queue(child, settings), broker.queue(parent, settings)];
    const job = { body: "", headers: {}, priority: "normal", delayMs: 0, dedupe: false } as const;
    await children.open();
    await children.enqueue("c", [{ ...job, id: "c" }]);
    if (!fault) await parents.open();
    if (!fault) await parents.enqueue("p", [{ ...job, id: "p", delayMs: 60_000 }]);
    const [delivery] = (await children.claim({ leaseId: "c", max: 1, waitMs: 0 })).deliveries;
    const heard: string[] = [];
    const sql = postgres.client(2);
    await sql.listen("eddy_wake", (text) => heard.push(text));
    const messages = [{ queue: parent, id: "p", kind: "answer", value: "1" }] as const;
    const sent: unknown[] = [];
    broker.together?.(() => {
      const settle = [{ delivery: delivery as Delivery, verdict: { kind: "ack", messages } }] as const;
      const claim = { leaseId: "p", max: 1, waitMs: 0 };
      sent.push(
        children.exchange?.({ settle, renew: [] }),
        parents.exchange?.({ settle: [], renew: [], claim }),
      );
    });
    await Promise.allSettled(sent);
    await sql.notify("eddy_wake", "over");
    await until("all notifications have come", () => heard.includes("over"));
    await Promise.all([sql.end(), broker.close()]);
    expect(heard.filter((text) => text === `${parent} p`)).toHaveLength(told);
  });

  test("an enqueue that Postgres rejects does not harm the worker", async () => {
    const strict = queue(newName()).handle((job) => job.body, RARE);
    await using app = await deafApp(STORES.Postgres, [strict]);
    const sql = postgres.client(1);
    await sql`alter table eddy.jobs add check (id <> 'forbidden')`;
    await sql.end();
    await expect(app.jobs.enqueue(strict, 1, { id: "forbidden" })).rejects.toThrow();
    await app.idle();
    expect(await app.jobs.result(strict, (await app.jobs.enqueue(strict, 2)).id)).toBe(2);
    expect(app.errors).toEqual([]);
  });

  test.each([
    ["off", "on"],
    ["remote_apply", "remote_apply"],
  ])("with synchronous_commit = %s, the enqueue still waits for the disk", async (usual, expected) => {
    const name = newName();
    await using _ = await deafApp(STORES.Postgres, [queue(name).handle(() => {}, RARE)]);
    const sql = postgres.client(1);
    const enqueue = { request: usual, rememberMs: 1, commitsNow: true, jobs: [] };
    const claim = { claim: { lease: usual, max: 1, maxBytes: 1, leaseMs: 1 } };
    const settings = await sql.begin(async (tx) => {
      await tx`select set_config('synchronous_commit', ${usual}, true)`;
      const [row] =
        await tx`select * from eddy.pair('enqueue', ${name}, ${tx.json(enqueue)}, '', ${name}, ${tx.json(claim)}, '')`;
      expect(row?.next_reply).toBeString();
      return await tx`select current_setting('synchronous_commit') as commit, current_setting('lock_timeout') as wait`;
    });
    await sql.end();
    expect(settings[0]).toEqual({ commit: expected, wait: "0" });
  });
});
