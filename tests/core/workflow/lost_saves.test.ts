/** The broker confirms saves, loses them, and keeps the lease. `failover.test.ts` has the real servers. */
import { describe, expect, test } from "bun:test";
import { wrapQueue } from "../../../adapters/kit/wrap_queue.ts";
import type { Settlement } from "../../../src/broker.ts";
import { createApp } from "../../../src/http/mod.ts";
import { PermanentError, queue } from "../../../src/mod.ts";
import { app, fail, HOSTS } from "./app.ts";

type App = Awaited<ReturnType<typeof app>>;

/** Passes the settlements of the queue `runs` through `change`. Those that it drops count as done. */
function tamper({ broker }: App, change: (verdict: Settlement["verdict"]) => object | undefined) {
  const connect = broker.connect.bind(broker);
  broker.connect = () => {
    const connection = connect();
    const open = connection.queue.bind(connection);
    connection.queue = (name, settings) => {
      const inner = open(name, settings);
      const exchange = async (request) => {
        const changed = request.settle.map((one) => ({ ...one, verdict: change(one.verdict) }));
        const reply = await inner.exchange!({ ...request, settle: changed.filter((one) => one.verdict) });
        const results = [...reply.settled];
        return { ...reply, settled: changed.map((one) => (one.verdict ? results.shift() : "done")) };
      };
      return name === "runs" ? wrapQueue(inner, () => ({ exchange })) : inner;
    };
    return connection;
  };
}

/** Loses the save with this number. Workers up to 0.5.0 did not name the save that they continue. */
function loseSave(it: App, number: number, isOldWorker = false) {
  const state = { saves: 0, isOldWorker };
  tamper(it, (verdict) => {
    if (verdict.kind === "save" && ++state.saves === number) return undefined;
    return state.isOldWorker ? { ...verdict, continues: undefined } : verdict;
  });
  return state;
}

const SIZES = { "in the job": 10, "in pages": 210_000 };

describe.each(HOSTS)("in a %s", (host) => {
  test.each(Object.entries(SIZES))("whichever save is lost, a journal %s stays whole", async (_, size) => {
    const mails = queue("mails");
    const children = queue("children");
    for (let number = 1; ; number++) {
      const keys = new Set<string>();
      const it = await app(
        host,
        async (run, { io }) => {
          const step = (name: string) =>
            run.step(name, async ({ idempotencyKey }) => {
              keys.add(`${name} ${idempotencyKey}`);
              await io(10);
              return name.padEnd(size);
            });
          const values = [await step("a"), await run.receive("note")];
          await run.enqueue(mails, null);
          values.push(await step("b"));
          const child = run.invoke("child", children, null);
          values.push(await step("c"), await child);
          await run.sleep("rest", "1s");
          values.push(await step("d"), await step("e"));
          return values.map((value) => String(value).trim()).join(" ");
        },
        {
          others: ({ see }) => [mails.handle(() => void see("mail")), children.workflow(() => see("child"))],
        },
      );
      await it.jobs.send(it.runs, "r", "note", "hello");
      const state = loseSave(it, number);
      const { run, result } = await it.work();
      expect([number, run?.status, result]).toEqual([number, "done", "a hello b c child d e"]);
      expect([keys.size, it.seen.toSorted()]).toEqual([5, ["child", "mail"]]);
      expect(run?.calls?.map(({ state }) => state)).toEqual(Array(9).fill("done"));
      expect((await it.jobs.list({ queue: it.runs })).runs.map(({ state }) => state)).toEqual(["done"]);
      if (number <= state.saves) continue;
      expect(number).toBeGreaterThan(5);
      break;
    }
  });
});

describe.each([
  ["its first save", 10, 1],
  ["an appended line", 10, 2],
  ["a page", 210_000, 2],
])("a run of which an earlier release has lost %s", (_, size, number) => {
  async function damaged() {
    const keys = new Set<string>();
    const it = await app("worker", async (run, { see }) => {
      const charge = ({ idempotencyKey }) => keys.add(idempotencyKey) && see("charge").padEnd(size);
      await run.step("charge", charge, { undo: () => void see("refund") });
      await run.step("pack", () => see("pack").padEnd(size));
      await run.step("ship", () => see("ship"));
      await run.sleep("rest", "5s");
      return "shipped";
    });
    const state = loseSave(it, number, true);
    const asleep = await it.work(1_000);
    state.isOldWorker = false;
    it.seen.length = 0;
    return { ...it, keys, asleep };
  }
  const reason = expect.stringContaining("lost a part of the run's journal. Use resume");

  test("is found, is blocked with advice, and is seldom tried", async () => {
    const it = await damaged();
    expect(it.asleep.run).toMatchObject({ reason });
    const { run, dueAt } = await it.work(3_600_000);
    expect(run).toEqual({ status: "blocked", reason });
    expect((await it.jobs.list({ queue: it.runs })).runs).toMatchObject([
      { state: "blocked", error: reason },
    ]);
    expect(it.logs.filter((line) => line.startsWith("The run is blocked"))).toHaveLength(1);
    expect(it.logs.filter((line) => line.includes("TypeError"))).toEqual([]);
    expect(dueAt! - it.platform.wallNow()).toBeGreaterThan(1_000);
    expect(it.seen).toEqual([]);
    const routes = createApp({ broker: it.broker, platform: it.platform, requireToken: false });
    const response = await routes.request("http://localhost/v1/queues/runs/jobs/r");
    expect(await response.json()).toMatchObject({ run: { status: "blocked", reason } });
  });

  test("goes on at once after a resume, with the same keys", async () => {
    const it = await damaged();
    await it.work(3_600_000);
    await it.jobs.resume(it.runs, "r");
    const { run, result } = await it.work(15_000);
    expect([run?.status, run?.notUndone, result]).toEqual(["done", undefined, "shipped"]);
    expect([it.seen, it.keys.size]).toEqual([["charge", "pack", "ship"], 1]);
  });

  test("undoes what it knows after a cancel, and names the rest", async () => {
    const it = await damaged();
    await it.work();
    await it.jobs.cancel(it.runs, "r");
    const { run } = await it.work();
    expect(run).toMatchObject({ status: "cancelled", notUndone: [{ step: "lost calls" }] });
    expect(it.seen).toEqual(number === 1 ? [] : ["charge", "refund"]);
  });

  test("can be restarted", async () => {
    const it = await damaged();
    await it.work();
    await it.jobs.restart(it.runs, "r");
    expect([(await it.work()).result, it.keys.size]).toEqual(["shipped", 2]);
  });
});

test("a run that has refunded behind the gap does not ship after a resume", async () => {
  let isInStock = false;
  const it = await app("worker", async (run, { see }) => {
    await run.step("hold", () => {}, { undo: () => isInStock || fail("busy") });
    await run.step("charge", () => {}, { undo: () => see("refund") });
    await run.step("pack", () => {});
    if (!isInStock) throw new PermanentError("out of stock");
    await run.step("ship", () => see("ship"));
  });
  const state = loseSave(it, 3, true);
  expect((await it.work()).run?.status).toBe("blocked");
  [state.isOldWorker, isInStock] = [false, true];
  await it.jobs.resume(it.runs, "r");
  expect([(await it.work()).run?.status, it.seen]).toEqual(["failed", ["refund", "refund"]]);
});

test("the journal of a later release blocks its run, and no request changes it", async () => {
  const it = await app("worker", (run) => run.sleep("rest", "1s"));
  tamper(it, (verdict) => ({ ...verdict, saved: verdict.saved?.replace('"type":"call"', '"type":"fork"') }));
  await it.work();
  await it.jobs.resume(it.runs, "r");
  const reason = expect.stringMatching(/^A later release of Eddy .* Upgrade Eddy/);
  expect((await it.work()).run).toEqual({ status: "blocked", reason });
});
