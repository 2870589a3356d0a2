/** The option `onError`, and the other places where the failures of runs show. */

import { expect, test } from "bun:test";
import { AsyncLocalStorage } from "node:async_hooks";
import { DrizzleQueryError } from "drizzle-orm";
import { MemoryBroker } from "../../../adapters/memory.ts";
import {
  createJobs,
  type ErrorSite,
  every,
  type JobsOptions,
  PermanentError,
  queue,
  schedules,
} from "../../../runtimes/app/mod.ts";
import { testJobs } from "../../../runtimes/testing.ts";
import { BrokerError } from "../../../src/errors.ts";
import { until } from "../../support/until.ts";

const memory = () => new MemoryBroker({ now: () => performance.now(), wallNow: Date.now });

function appOf(options: JobsOptions) {
  const heard: [unknown, ErrorSite][] = [];
  const broker = memory();
  const jobs = createJobs({
    broker: () => broker,
    log() {},
    onError: (...call) => heard.push(call),
    ...options,
  });
  const route = jobs.dashboard({ authorize: (request) => request.headers.has("x-full") || "read" });
  const text = async (path: string, full = true) =>
    (await route(new Request(`http://localhost${path}`, { headers: full ? { "x-full": "1" } : {} }))).text();
  return {
    jobs,
    broker,
    heard,
    text,
    get: async (path: string) => JSON.parse(await text(path)),
    sites: () => heard.map(([, { kind, step, attempt, isFinal }]) => [kind, step, attempt, isFinal]),
    [Symbol.asyncDispose]: jobs.close,
  };
}

const fail = (error: unknown) => () => Promise.reject(error);
const drain = { budget: { maxWait: 0 } };
/** As wide as a real insert, so that its text and fields outgrow what is stored. */
const failedQuery = (cause: string) =>
  new DrizzleQueryError(
    `insert into "orders" (${"a_column, ".repeat(150)})`,
    ["ada@example.com"],
    new Error(cause),
  );

test("a job's error arrives as it was thrown, at each attempt, but a retry that was asked for is none", async () => {
  const thrown = { code: "PGRST116" };
  const work = queue<boolean>("work").handle((job) => (job.body ? job.retry() : fail(thrown)()), {
    maxAttempts: 2,
  });
  await using app = appOf({ queues: [work] });
  await using tester = testJobs(app.jobs);
  await app.jobs.enqueue(work, false, { id: "a b" });
  await app.jobs.enqueue(work, true, { id: "asks" });
  await tester.run();
  const own = app.heard.filter(([, { id }]) => id === "a b");
  expect(own.map(([, where]) => where)).toEqual([
    { kind: "job", queue: "work", id: "a b", attempt: 1, isFinal: false },
    { kind: "job", queue: "work", id: "a b", attempt: 2, isFinal: true },
  ]);
  expect(own.map(([error]) => error === thrown)).toEqual([true, true]);
  expect(app.heard.filter(([, { id }]) => id === "asks").map(([, { isFinal }]) => isFinal)).toEqual([true]);
});

test("steps, caught steps and undos are reported once each, however often the run is replayed", async () => {
  const [caught, last, refund] = ["caught", "last", "refund"].map((text) => new Error(text));
  const orders = queue("orders").workflow(
    async (run) => {
      await run.step("charge", () => 1, { undo: fail(refund) });
      await run.step("tax", fail(caught), { maxAttempts: 1 }).catch(() => {});
      await run.sleep("wait", "1h");
      await run.step("ship", fail(last));
    },
    { maxAttempts: 2 },
  );
  await using app = appOf({ queues: [orders] });
  await using tester = testJobs(app.jobs);
  await app.jobs.enqueue(orders, null);
  await tester.run();
  expect(app.sites()).toEqual([
    ["step", "tax", 1, true],
    ["step", "ship", 1, false],
    ["step", "ship", 2, true],
    ["undo", "undo charge", 1, false],
    ["undo", "undo charge", 2, true],
    ["notUndone", "charge", undefined, true],
  ]);
  [caught, last, last, refund, refund].forEach((error, n) => void expect(app.heard[n]?.[0]).toBe(error));
});

test("a workflow's own error is reported before its undos, a deadline too, and a cancel is not", async () => {
  const own = new Error("Not paid");
  const orders = queue<string>("orders").workflow(
    async (run) => {
      await run.step("charge", () => 1, { undo: () => void app.heard.push(["undone", {} as ErrorSite]) });
      if (run.body === "throws") throw own;
      await run.race({
        slow: run.step("slow", ({ signal }) => Bun.sleep(1).then(() => signal.throwIfAborted())),
        fast: run.step("fast", () => 1),
      });
      await run.sleep("wait", "2h");
    },
    { deadline: "1h" },
  );
  await using app = appOf({ queues: [orders] });
  await using tester = testJobs(app.jobs);
  await app.jobs.enqueue(orders, "throws");
  await tester.run();
  expect(app.heard.splice(0).map(([error]) => (error === own ? "own" : error))).toEqual(["own", "undone"]);
  await app.jobs.enqueue(orders, "waits", { id: "cancelled" });
  await app.jobs.enqueue(orders, "waits", { id: "late" });
  await tester.pass("1m");
  await app.jobs.cancel(orders, "cancelled");
  await tester.run();
  expect(app.heard.map(([error]) => String(error))).toEqual([
    "undone",
    "TimeoutError: The run has passed its deadline",
    "undone",
  ]);
});

test("a run that succeeds without a signal that it has accepted is reported", async () => {
  const orders = queue("orders").workflow(async (run) => {
    await run.waitFor("paid", { timeout: "1h" });
    await run.sleep("more work", "2h");
  });
  await using app = appOf({ queues: [orders] });
  await using tester = testJobs(app.jobs);
  for (const id of ["early", "late"]) await app.jobs.enqueue(orders, null, { id });
  await app.jobs.signal(orders, "early", "paid");
  await tester.pass("90m");
  expect(await app.jobs.signal(orders, "late", "paid")).toBe("late");
  await tester.run();
  expect(app.heard).toMatchObject([
    [
      { name: "UnreadSignalError", message: "The run has ended without reading: paid" },
      { kind: "unread", id: "late" },
    ],
  ]);
});

test("a context that fails is reported at each attempt of a run", async () => {
  const down = new Error("No database");
  const orders = queue("orders").workflow(() => {}, { maxAttempts: 2 });
  await using app = appOf({ queues: [orders], context: fail(down) });
  await using tester = testJobs(app.jobs);
  await app.jobs.enqueue(orders, null);
  await tester.run();
  expect(app.heard.map(([error, { isFinal }]) => [error === down, isFinal])).toEqual([
    [true, false],
    [true, true],
  ]);
});

test("failed steps and blocked runs are in events, the drain's report, the history and the metrics", async () => {
  let name = "charge";
  const orders = queue<boolean>("orders").workflow(async (run) => {
    await run.step(name, run.body ? fail(new TypeError("x is undefined")) : () => 1, {
      backoff: () => 60_000,
    });
    await run.waitFor("paid");
  });
  const events: string[] = [];
  await using app = appOf({
    queues: [orders],
    on: (event) => event.type === "runError" && events.push(event.kind),
  });
  await app.jobs.enqueue(orders, false, { id: "old" });
  expect(await app.jobs.drain(drain)).not.toHaveProperty("failedSteps");
  expect(await app.text("/metrics")).toContain('eddy_queue_runs{queue="orders",state="blocked"} 0');
  name = "pay";
  await app.jobs.signal(orders, "old", "paid");
  await app.jobs.enqueue(orders, true);
  expect(await app.jobs.drain(drain)).toMatchObject({ failedSteps: 1, blocked: 1, retried: 0, dead: 0 });
  await app.jobs.runNow(orders, "old");
  expect(await app.jobs.drain(drain)).toMatchObject({ blocked: 1 });
  expect(events.sort()).toEqual(["blocked", "step"]);
  expect(app.heard.find(([, { kind }]) => kind === "blocked")?.[1]).toMatchObject({
    id: "old",
    step: "charge",
  });
  const metrics = await app.text("/metrics");
  for (const line of [
    'eddy_queue_runs{queue="orders",state="blocked"} 1',
    'eddy_queue_runs{queue="orders",state="retrying"} 1',
    'eddy_queue_failed_steps_total{queue="orders"} 1',
  ])
    expect(metrics).toContain(line);
  const { queues, drains } = await app.get("/v1/history");
  expect(Math.max(...queues[0].failedSteps)).toBe(1);
  expect(drains.map(({ report }: { report: { blocked?: number } }) => report.blocked)).toEqual([
    undefined,
    1,
    1,
  ]);
});

test("a drain waits for onError, outside the request's context, and its failure or silence harms nothing", async () => {
  const tenant = new AsyncLocalStorage<string>();
  const seen: unknown[] = [];
  const lines: string[] = [];
  const work = queue("work").handle(fail(new PermanentError("No")));
  await using app = appOf({
    queues: [work],
    log: (_, message) => void lines.push(message),
    async onError(_, { id }) {
      await (id === "hangs" ? new Promise(() => {}) : Bun.sleep(20));
      seen.push(tenant.getStore());
      throw new Error("The tracker is down");
    },
  });
  for (const id of ["throws", "hangs"]) await app.jobs.enqueue(work, null, { id });
  expect(await tenant.run("north", () => app.jobs.drain())).toMatchObject({ dead: 2 });
  expect(seen).toEqual([undefined]);
  expect(lines).toContain("onError has failed");
});

test("the store's errors are reported once each, also one that keeps a drain from starting", async () => {
  await using app = appOf({ queues: [queue("work").handle(() => {})] });
  const open = app.broker.queue.bind(app.broker);
  app.broker.queue = (...args) =>
    Object.assign(open(...args), { open: fail(new BrokerError("memory", "open", "The disk is full")) });
  const thrown = await app.jobs.drain().catch((error) => error);
  expect(app.heard).toEqual([[thrown, { kind: "store", isFinal: false }]]);
});

test("a schedule that a worker cannot carry out is reported", async () => {
  const work = queue("work").handle(() => {});
  await using app = appOf({ queues: [work] });
  await using other = appOf({ queues: [work], broker: () => app.broker, schedules: schedules() });
  await other.jobs.schedules.set(every("tick", "1s", work, null));
  await until("it is due", async () => (await app.jobs.drain(drain)) && app.heard.length > 0);
  expect(app.heard[0]?.[1]).toMatchObject({ kind: "schedule", queue: "work" });
});

test("each partition's errors name it", async () => {
  const work = queue("work").handle(fail(new PermanentError("No")));
  const partitions = { a: () => memory(), b: () => memory() };
  await using app = appOf({ queues: [work], broker: undefined, partitions });
  await app.jobs.partitions[1]?.enqueue(work, null);
  await app.jobs.drain();
  expect(app.heard.map(([, { partition }]) => partition)).toEqual(["b"]);
});

test("lists, groups and search use the root cause, and a reader sees no values", async () => {
  const causes = ['duplicate key value violates unique constraint "orders_pkey"', "deadlock detected"];
  const options = { maxAttempts: 1 };
  const jobs = queue<number>("jobs").handle(({ body }) => fail(failedQuery(causes[body]!))(), options);
  const small = new DrizzleQueryError("select $1", ["ada@example.com"], new Error("too many connections"));
  const runs = queue<number>("runs").workflow(({ step, body }) =>
    body < 2
      ? step("save", fail(failedQuery(causes[body]!)), options)
      : step("load", fail(small), { backoff: () => 60_000, maxAttempts: body - 1 }),
  );
  await using app = appOf({ queues: [jobs, runs] });
  for (const body of [0, 0, 1]) await app.jobs.enqueue(jobs, body);
  for (const [n, body] of [0, 0, 1, 2, 3].entries()) await app.jobs.enqueue(runs, body, { id: `r${n}` });
  await app.jobs.drain(drain);
  const groups = async (name: string) =>
    (await app.get(`/v1/queues/${name}/problems`)).problems
      .map(({ kind, step, error, count }: Record<string, string>) => `${count} ${kind} ${step} ${error}`)
      .sort();
  expect(await groups("jobs")).toEqual([
    `1 failed undefined ${causes[1]}`,
    `2 failed undefined ${causes[0]}`,
  ]);
  expect(await groups("runs")).toEqual([
    "1 failed load too many connections",
    `1 failed save ${causes[1]}`,
    "1 retrying load too many connections",
    `2 failed save ${causes[0]}`,
  ]);
  for (const name of ["jobs", "runs"])
    expect((await app.get(`/v1/queues/${name}/dead?search=duplicate%20key`)).jobs).toHaveLength(2);
  expect((await app.jobs.list({ error: causes[1] })).runs.map(({ id }) => id)).toEqual(["r2"]);

  for (const path of ["dead", "jobs/r3", "jobs/r4", "dead?search=ada@"]) {
    expect(await app.text(`/v1/queues/runs/${path}`)).toContain("ada@example.com");
    expect(await app.text(`/v1/queues/runs/${path}`, false)).not.toContain("ada@");
  }
  expect(await app.text("/v1/queues/runs/jobs/r3", false)).toContain("Caused by: too many connections");
  expect(JSON.parse(await app.text("/v1/queues/runs/dead?search=ada@", false)).jobs).toEqual([]);
});

test("the filter step finds every turn of a loop", async () => {
  let isBroken = true;
  const billing = queue<number>("billing").workflow(async (run) => {
    for (let turn = 0; turn < 5; turn++)
      await run.step("invoice", () => isBroken && turn === run.body && fail(new PermanentError("No rate"))());
  });
  await using app = appOf({ queues: [billing] });
  for (let turn = 0; turn < 5; turn++) await app.jobs.enqueue(billing, turn);
  await app.jobs.drain();
  const steps = async (step: string) => (await app.jobs.list({ step })).runs.map((run) => run.step).sort();
  expect(await steps("invoice")).toEqual(["invoice", "invoice #2", "invoice #3", "invoice #4", "invoice #5"]);
  expect(await steps("invoice #2")).toEqual(["invoice #2"]);
  expect((await app.get("/v1/queues/billing/problems")).problems).toMatchObject([
    { step: "invoice", count: 5 },
  ]);
  isBroken = false;
  expect(await app.jobs.bulk("resume", { step: "invoice" })).toEqual({ changed: 5, refused: [] });
  expect(await app.jobs.drain()).toMatchObject({ acked: 5 });
});

test("a cancelled run that has left work is a problem until it is deleted, although it is no dead letter", async () => {
  const orders = queue("orders").workflow((run) =>
    run.step("charge", fail(new Error("Timeout")), { undo() {}, backoff: () => 60_000 }),
  );
  const mails = queue("mails").handle(() => {});
  await using app = appOf({ queues: [orders, mails] });
  await app.jobs.enqueue(orders, null, { id: "a", key: "ada" });
  await app.jobs.enqueue(mails, null, { key: "ada", delay: "1h" });
  await app.jobs.drain(drain);
  await app.jobs.cancel(orders, "a");
  expect(await app.jobs.drain(drain)).toMatchObject({ notUndone: 1, dead: 0 });
  expect((await app.jobs.list({ notUndone: true })).runs).toMatchObject([
    { id: "a", state: "cancelled", notUndone: { step: "charge", reason: "threw" } },
  ]);
  expect((await app.get("/v1/queues")).queues[0].runs).toEqual({ retrying: 0, blocked: 0, notUndone: 1 });
  expect(await app.jobs.bulk("cancel", { key: "ada", notUndone: true })).toMatchObject({ changed: 0 });
  await app.jobs.delete(orders, "a");
  expect((await app.get("/v1/queues/orders/problems")).problems).toEqual([]);
});

test("a host that refuses at each of its addresses shows the first, in jobs and in runs", async () => {
  const cause = "connect ECONNREFUSED ::1:5432";
  const refused = fail(
    new AggregateError([new Error(cause), new Error("connect ECONNREFUSED 127.0.0.1:5432")]),
  );
  const plain = queue("plain").handle(refused, { maxAttempts: 1 });
  const runs = queue("runs").workflow((run) => run.step("query", refused, { maxAttempts: 1 }));
  await using app = appOf({ queues: [plain, runs] });
  for (const one of [plain, runs]) await app.jobs.enqueue(one, null, { id: "a" });
  await app.jobs.drain(drain);
  for (const { name } of [plain.queue, runs.queue])
    expect(await app.text(`/v1/queues/${name}/problems`)).toContain("connect ECONNREFUSED");
  expect((await app.jobs.list({ error: cause })).runs).toMatchObject([{ id: "a", error: cause }]);
});
