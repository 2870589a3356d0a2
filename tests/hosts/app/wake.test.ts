/** The option `wake`, and background drains, on a host that freezes after each response and has no cron. */
import { describe, expect, test } from "bun:test";
import {
  createJobs,
  every,
  type Jobs,
  type JobsOptions,
  queue,
  schedules,
} from "../../../runtimes/app/mod.ts";
import { testJobs } from "../../../runtimes/testing.ts";
import type { HandlerOptions } from "../../../src/define/options.ts";
import { FaultyBroker } from "../../support/faulty_broker.ts";
import { currentJobs, FrozenHost, type FrozenHostOptions } from "../../support/frozen_host.ts";

const HOUR = 3_600;
const DAY = 24 * HOUR;
/** A job's body is its duration in seconds. */
const tasks = queue<number>("tasks");
const others = queue<number>("others");

interface Setup extends FrozenHostOptions {
  readonly handler?: HandlerOptions;
  readonly app?: (host: FrozenHost) => JobsOptions;
}

/** Returns a host, and the seconds at which its jobs have started. */
function setUp({ handler, app, ...options }: Setup = {}) {
  const starts: number[] = [];
  const host: FrozenHost = new FrozenHost(() => {
    const queues = [tasks, others].map((one) =>
      one.handle(async ({ body, signal }) => {
        starts.push(Math.floor(host.seconds));
        const aborted = new Promise((_, reject) => signal.addEventListener("abort", reject));
        await Promise.race([host.clock.sleep(body * 1_000), aborted]);
      }, handler),
    );
    return { queues, ...app?.(host) };
  }, options);
  return { host, starts };
}

const inBackground =
  (seconds: number, options?: Parameters<Jobs["drainInBackground"]>[0], to = tasks) =>
  async (jobs: Jobs) => {
    const job = await jobs.enqueue(to, seconds);
    jobs.drainInBackground(options);
    return job;
  };
const post = (jobs: Jobs, path: string, token = "secret") =>
  jobs.dashboard({ token: "secret" })(
    new Request(`http://localhost/v1/${path}`, {
      method: "POST",
      headers: { authorization: `Bearer ${token}` },
    }),
  );

describe.each([
  ["a warm instance", {}],
  ["cold instances", { isCold: true, dedupes: true }],
  ["a host without waitUntil", { isCold: true, dedupes: true, hasWaitUntil: false }],
])("on %s", (_, options) => {
  test("an enqueue with a negative delay asks for a drain now", async () => {
    const { host, starts } = setUp(options);
    await host.request((jobs) => jobs.enqueue(tasks, 0, { delay: -5_000 }));
    await host.pass(5);
    expect(starts).toHaveLength(1);
  });

  test("an enqueue asks for its own time, and the app is quiet afterwards", async () => {
    const { host, starts } = setUp(options);
    const date = new Date(host.clock.wallNow() + 90_000);
    await host.request((jobs) => jobs.enqueue(tasks, 0, { delay: date }));
    await host.request((jobs) =>
      jobs.enqueueMany(others, [
        { body: 0, delay: 60_000 },
        { body: 0, delay: "15s" },
      ]),
    );
    await host.pass(HOUR);
    await host.request((jobs) => jobs.enqueue(tasks, 0));
    await host.pass(DAY);
    expect(starts.slice(0, 3)).toEqual([15, 60, 90]);
    expect(starts[3]).toBeWithin(HOUR, HOUR + 3);
    expect(host.woken).toEqual(starts);
  });

  test("a burst is one wake-up", async () => {
    const { host, starts } = setUp(options);
    await host.pass(0.1);
    for (let n = 0; n < 100; n++) await host.request((jobs) => jobs.enqueue(tasks, 0));
    await host.pass(HOUR);
    expect([starts.length, host.woken]).toEqual([100, [2]]);
  });

  test("retries, sleeps, signals, messages and children go on", async () => {
    const times: Record<string, number> = {};
    const flow = queue("flow").workflow(async (run) => {
      const mark = (name: string) =>
        run.step(name, () => void Object.assign(times, { [name]: host.seconds }));
      await run.step("flaky", ({ attempt }) => attempt > 1 || Promise.reject(new Error("No")), {
        backoff: () => 120_000,
      });
      await mark("retried");
      await run.sleep("nap", "1h");
      await mark("slept");
      await run.waitFor("go");
      await mark("signalled");
      await run.receive("note");
      await mark("received");
      await run.invoke("child", child, null, { delay: "10m" });
      await mark("answered");
    });
    const child = queue("child").handle(() => {});
    const host: FrozenHost = new FrozenHost(() => ({ queues: [flow, child] }), options);
    const { id } = await host.request((jobs) => jobs.enqueue(flow, null));
    await host.pass(2 * HOUR);
    await host.request((jobs) => jobs.signal(flow, id, "go"));
    await host.pass(HOUR);
    await host.request((jobs) => jobs.send(flow, id, "note"));
    await host.pass(HOUR);
    const due = [120, HOUR + 120, 2 * HOUR, 3 * HOUR, 3 * HOUR + 600];
    expect(Object.values(times).map((at, index) => at >= due[index]! && at < due[index]! + 5)).toEqual(
      due.map(() => true),
    );
    expect(host.woken).toHaveLength(6);
  });

  test("a schedule from code fires until it is removed", async () => {
    const { host, starts } = setUp({ ...options, app: () => ({ schedules: schedules() }) });
    await host.request((jobs) => jobs.schedules.set(every("tick", "10m", tasks, 0)));
    await host.pass(1_900);
    await host.request((jobs) => jobs.schedules.remove(tasks, "tick"));
    await host.pass(DAY);
    expect(starts).toEqual([600, 1_200, 1_800]);
    expect(host.woken.slice(1)).toEqual([600, 1_200, 1_800, 2_400]);
  });

  test("doubled wake-ups and an hourly cron start no further chains", async () => {
    const { host, starts } = setUp({
      ...options,
      copies: () => 2,
      app: () => ({ schedules: schedules(every("tick", "5m", tasks, 0)) }),
    });
    for (let hour = 0; hour < 4; hour++) {
      await host.request((jobs) => jobs.scheduled());
      await host.pass(HOUR);
    }
    expect(starts).toHaveLength(48);
    // In another instance, the second drain sees the first one's lease, and asks for its end.
    const after = "isCold" in options ? [0, 0, 30, 30] : [0, 0];
    const expected = starts.flatMap((at) => after.map((seconds) => at + seconds));
    expect(host.woken).toEqual(expected.filter((at) => at <= 4 * HOUR));
  });

  test("a backlog outlasts its drains", async () => {
    const { host, starts } = setUp({ ...options, handler: { concurrency: 1 } });
    await host.request((jobs) => jobs.enqueueMany(tasks, Array(30).fill({ body: 10 })));
    await host.pass(HOUR);
    expect(starts).toHaveLength(30);
    expect(Math.max(...starts.slice(1).map((at, index) => at - starts[index]!))).toBeLessThan(15);
    expect(host.woken).toHaveLength(8);
  });
});

test("work that a drain takes wakes nothing, and neither do reads and refused calls", async () => {
  const chain = queue("chain").handle(() => currentJobs().enqueue(tasks, 3));
  const { host, starts } = setUp();
  const withChain = new FrozenHost(() => ({ queues: [tasks.handle(() => void starts.push(-1)), chain] }));
  await withChain.request(async (jobs) => {
    await jobs.enqueue(chain, null);
    jobs.drainInBackground();
  });
  await withChain.pass(HOUR);
  await host.request(inBackground(20));
  await host.pass(5);
  await host.request((jobs) => jobs.enqueue(others, 0));
  await host.pass(HOUR);
  await host.request(async (jobs) => {
    await Promise.all([jobs.counts(tasks), jobs.find(tasks, "1"), jobs.peek(tasks, { state: "ready" })]);
    expect(await jobs.signal(tasks, "1", "go").catch(({ code }) => code)).toBe("unknown-job");
    expect((await post(jobs, "queues/tasks/resume", "wrong")).status).toBe(401);
  });
  await host.pass(HOUR);
  expect(starts).toEqual([-1, 0, 5]);
  expect([host.asked, withChain.asked]).toEqual([[], []]);
});

test("a long-lived worker, a preview and testJobs ask for nothing", async () => {
  const { host, starts } = setUp();
  await host.request(async (jobs) => {
    await jobs.start();
    await jobs.enqueue(tasks, 0, { delay: "1m" });
    await host.clock.sleep(61_000);
  });
  const preview = setUp().host;
  process.env.VERCEL_ENV = "preview";
  try {
    await preview.request(async (jobs) => {
      await expect(jobs.enqueue(tasks, 0)).rejects.toThrow("runs no jobs");
      jobs.drainInBackground();
    });
    await preview.pass(HOUR);
  } finally {
    delete process.env.VERCEL_ENV;
  }
  const jobs = createJobs({ queues: [tasks.handle(() => {})], wake: host.wake });
  await using app = testJobs(jobs);
  await jobs.enqueue(tasks, 0, { delay: "1m" });
  await jobs.drain();
  expect(await app.run()).toHaveLength(1);
  expect([starts, host.asked, preview.asked]).toEqual([[60], [], []]);
});

test("a distant job is reached in hops of at most two days", async () => {
  const { host, starts } = setUp({ wallStart: 0 });
  await host.request((jobs) => jobs.enqueue(tasks, 0, { delay: "5 days" }));
  await host.pass(30 * DAY);
  expect([starts, host.woken]).toEqual([[5 * DAY], [2 * DAY, 4 * DAY, 5 * DAY]]);
});

test.each([
  ["from code", (jobs: Jobs) => jobs.resumeQueue(tasks)],
  ["through the dashboard", (jobs: Jobs) => post(jobs, "queues/tasks/resume")],
])("a paused queue is quiet until it is resumed %s", async (_, resume) => {
  const { host, starts } = setUp();
  await host.request(async (jobs) => {
    await jobs.pauseQueue(tasks);
    await jobs.pauseQueue(others, { for: "10m" });
    for (const one of [tasks, others]) await jobs.enqueue(one, 0);
  });
  await host.pass(HOUR);
  await host.request<unknown>(resume);
  await host.pass(HOUR);
  expect(starts).toEqual([600, HOUR + 2]);
  expect(host.woken).toEqual([2, 600, HOUR + 2]);
});

test("the end of a key's pause wakes its jobs", async () => {
  const { host, starts } = setUp();
  await host.request(async (jobs) => {
    await jobs.pauseKey(tasks, "ada", { for: "10m" });
    await jobs.enqueue(tasks, 0, { key: "ada" });
  });
  await host.pass(HOUR);
  expect(starts).toEqual([600]);
});

test("a key that is paused without an end has no due time, and is quiet until it is resumed", async () => {
  const { host, starts } = setUp();
  await host.request(async (jobs) => {
    await jobs.pauseKey(tasks, "ada");
    await jobs.enqueue(tasks, 0, { key: "ada" });
  });
  await host.pass(10 * DAY);
  expect(await host.request((jobs) => jobs.drain())).toMatchObject({ left: 1, nextDueMs: null });
  expect(host.woken).toEqual([2]);
  await host.request((jobs) => jobs.resumeKey(tasks, "ada"));
  await host.pass(HOUR);
  expect(starts).toEqual([10 * DAY + 2]);
});

describe.each([
  [1_500, true],
  [1_500, false],
  [4_000, true],
  [4_000, false],
])("with wake-ups %d ms early (cold: %p) and drains that cannot wait", (earlyMs, isCold) => {
  const options = { earlyMs, isCold, dedupes: true, budget: { maxWait: 0 } };

  test("a delayed job runs, and crons add no wake-up", async () => {
    const { host, starts } = setUp({ ...options, copies: () => 2 });
    await host.request((jobs) => jobs.enqueue(tasks, 0, { delay: "10m" }));
    for (let cron = 0; cron < 5; cron++) await host.request((jobs) => jobs.drain()).then(() => host.pass(60));
    await host.pass(DAY);
    expect(starts).toEqual([expect.closeTo(601, -1)]);
    // One for each second until the job is due, and one for the lease that the second copy finds.
    expect(new Set(host.woken).size).toBeLessThanOrEqual(Math.ceil(earlyMs / 1_000) + 2);
  });
});

test.each([true, false])("a backlog goes on with wake-ups 1500 ms early (cold: %p)", async (isCold) => {
  const { host, starts } = setUp({ earlyMs: 1_500, isCold, dedupes: true, budget: { maxJobs: 1 } });
  await host.request((jobs) => jobs.enqueueMany(tasks, Array(10).fill({ body: 0 })));
  await host.pass(DAY);
  expect([starts.length, host.woken.length]).toEqual([10, 11]);
});

test("a failing wake reaches onError, even one that enqueues, once a minute", async () => {
  const error = new Error("No quota");
  const heard: unknown[] = [];
  const { host } = setUp({
    app: () => ({
      wake: () => Promise.reject(error),
      async onError(...call) {
        if (heard.push(call) < 10) await jobsOfApp.enqueue(others, 0);
      },
    }),
  });
  const jobsOfApp = await host.request((jobs) => jobs);
  for (const _ of [1, 2]) {
    await host.request((jobs) => jobs.enqueue(tasks, 0));
    await host.pass(61);
  }
  expect(heard).toEqual(Array(2).fill([error, { kind: "wake", isFinal: true }]));
});

test.each([
  ["heeds", (signal: AbortSignal) => new Promise((_, reject) => signal.addEventListener("abort", reject))],
  ["ignores", () => new Promise(() => {})],
])("work that fits no drain and %s its signal is reported once for each attempt", async (_, work) => {
  const runs = queue("runs").workflow((run) =>
    run.step("long", ({ signal }) => work(signal), { maxAttempts: 2 }),
  );
  const plain = queue("plain").handle(({ signal }) => work(signal), { maxAttempts: 2 });
  for (const [one, kind] of [
    [runs, "step"],
    [plain, "job"],
  ] as const) {
    const heard: unknown[] = [];
    const host = new FrozenHost(() => ({
      queues: [one],
      onError: (_, where) => heard.push([where.kind, where.attempt, where.isFinal]),
    }));
    await host.request((jobs) => jobs.enqueue(one, null));
    await host.pass(2 * HOUR);
    expect(heard).toEqual([
      [kind, 1, false],
      [kind, 2, true],
    ]);
  }
});

test("a rate's next turn wakes the app", async () => {
  const { host, starts } = setUp({ handler: { limits: { rate: { jobs: 1, per: 600_000 } } } });
  await host.request((jobs) => jobs.enqueueMany(tasks, Array(3).fill({ body: 0 })));
  await host.pass(DAY);
  // Brokers make the period of a rate a little longer.
  expect(starts).toEqual([2, 612, 1_221]);
  expect(host.woken).toEqual(starts);
});

test("a run's deadline wakes it, also while a rate holds it back", async () => {
  const flow = queue("flow").workflow((run) => run.waitFor("never"), {
    deadline: "10m",
    limits: { rate: { jobs: 1, per: "1h" } },
  });
  const host = new FrozenHost(() => ({ queues: [flow] }));
  const { id } = await host.request((jobs) => jobs.enqueue(flow, null));
  await host.pass(610);
  expect(await host.request((jobs) => jobs.find(flow, id))).toMatchObject({ state: "dead" });
});

test("the API's drain asks for the next time, and not for itself again", async () => {
  const { host, starts } = setUp({ copies: () => 0 });
  await host.request((jobs) => jobs.enqueue(tasks, 0, { delay: "10m" }));
  await host.pass(1);
  host.kill();
  expect((await host.request((jobs) => post(jobs, "drain"))).status).toBe(200);
  expect([starts, host.asked]).toEqual([[], [600, 600]]);
});

test.each([
  ["is lost", 0, true],
  ["arrives", 1, false],
])("if a wake-up %s, the metric of the alert says so", async (_, copies, isAlerted) => {
  const { host } = setUp({ copies: () => copies });
  await host.request((jobs) => jobs.enqueue(tasks, 0, { delay: "10m" }));
  await host.pass(1_000);
  const request = new Request("http://localhost/metrics", { headers: { authorization: "Bearer secret" } });
  const metrics = await host.request(async (jobs) =>
    (await jobs.dashboard({ token: "secret" })(request)).text(),
  );
  const [, seconds] = /^eddy_queue_undrained_seconds\{queue="tasks"\} (.+)$/m.exec(metrics) ?? [];
  expect([seconds === undefined, Number(seconds) > 0]).toEqual([false, isAlerted]);
});

test("a transaction has three seconds to commit, whatever drain runs meanwhile", async () => {
  const { host, starts } = setUp();
  const hidden = host.newBroker();
  Object.assign(host.broker, { within: () => hidden });
  await host.request(async (jobs) => {
    await jobs.with({}).enqueue(tasks, 0);
    jobs.drainInBackground();
  });
  await host.pass(2.9);
  const committed = host.broker.queue("tasks", {
    leaseMs: 1_000,
    requestTimeoutMs: 1_000,
    dedupeWindowMs: 0,
  });
  await committed.open();
  await committed.enqueue("1", [
    { id: "1", body: "0", headers: {}, priority: "normal", delayMs: 0, dedupe: false },
  ]);
  await host.pass(HOUR);
  expect(starts).toEqual([3]);
});

test("the next drain after a killed one asks for the end of its lease", async () => {
  const { host, starts } = setUp({ handler: { lease: 300_000 } });
  await host.request((jobs) => jobs.enqueue(tasks, 20));
  await host.pass(3);
  host.kill();
  await host.request((jobs) => jobs.enqueue(others, 0));
  await host.pass(HOUR);
  expect(starts).toEqual([2, 5, 302]);
});

test("drains that fail try again each minute", async () => {
  const { host, starts } = setUp({
    app: (own) => ({
      broker: () => (own.seconds < 1 || own.seconds > 150 ? own.broker : Promise.reject(new Error("Down"))),
    }),
    isCold: true,
  });
  await host.request((jobs) => jobs.enqueue(tasks, 0));
  await host.pass(HOUR);
  expect([starts, host.woken]).toEqual([[180], [2, 60, 120, 180]]);
});

test("drains whose budget is too small to see all queues come once a minute", async () => {
  const queues = Array.from({ length: 40 }, (_, n) => queue(`q${n}`).handle(() => {}));
  let broker: FaultyBroker | undefined;
  const host = new FrozenHost(
    ({ clock }) => ({ queues, broker: () => (broker ??= new FaultyBroker({ platform: clock })) }),
    { limits: { requests: 50 } },
  );
  expect(await host.request((jobs) => jobs.drain())).toMatchObject({ stopped: "requests", nextDueMs: 0 });
  await host.pass(200);
  expect(host.woken).toEqual([60, 120, 180]);
});

test("an enqueue over HTTP that fails after its job is stored asks for a drain", async () => {
  let broker: FaultyBroker | undefined;
  const fault = ({ verb }) => (verb === "enqueue" ? "replyLost" : undefined);
  const { host, starts } = setUp({
    app: ({ clock }) => ({
      broker: () => (broker ??= Object.assign(new FaultyBroker({ platform: clock }), { fault })),
    }),
  });
  const request = new Request("http://localhost/v1/queues/tasks/jobs", {
    method: "POST",
    headers: { authorization: "Bearer secret", "content-type": "application/json" },
    body: "0",
  });
  const response = await host.request((jobs) => jobs.dashboard({ token: "secret" })(request));
  expect(response.status).toBe(503);
  await host.pass(HOUR);
  expect(starts).toHaveLength(1);
});

test("a request that a missing setting refuses asks for no drain", async () => {
  const { host } = setUp();
  const request = new Request("http://localhost/v1/queues/tasks/jobs", { method: "POST", body: "0" });
  const response = await host.request((jobs) => jobs.dashboard()(request));
  expect(response.status).toBe(503);
  await host.pass(HOUR);
  expect(host.woken).toEqual([]);
});

test("a broker that may not know its due times is polled each minute while it has jobs", async () => {
  let broker: FaultyBroker | undefined;
  const { host, starts } = setUp({
    app: ({ clock }) => ({
      broker: () => (broker ??= new FaultyBroker({ platform: clock, lacks: ["fenced"] })),
    }),
  });
  await host.request(async (jobs) => {
    await jobs.enqueue(tasks, 0, { delay: 150_000 });
    jobs.drainInBackground();
  });
  await host.pass(HOUR);
  expect([starts.length, host.woken.slice(0, 2), host.woken.length]).toEqual([1, [60, 120], 3]);
});

test.each([
  ["throws", () => Promise.reject(new Error("No quota")), "Error: No quota"],
  ["hangs", () => new Promise(() => {}), "wake did not end within 4000 ms"],
])("if wake %s, that is logged, and the next call asks again", async (_, fail, error) => {
  let calls = 0;
  const { host, starts } = setUp({
    hasWaitUntil: false,
    app: (own) => ({ wake: (at) => (++calls <= 2 ? fail() : own.wake(at)) }),
  });
  await host.request((jobs) => jobs.enqueue(tasks, 0, { delay: "1m" }));
  await host.request((jobs) => jobs.drain());
  await host.request((jobs) => jobs.drain());
  await host.pass(HOUR);
  expect(starts).toEqual([60]);
  expect(host.logged).toEqual(Array(2).fill(expect.stringContaining(error)));
});

test.each([
  ["side by side", {}],
  ["in turns", { limits: { cpuMs: 1 } }],
])("partitions that drain %s share their wake-ups", async (_, options) => {
  const brokers = new Map<string, ReturnType<FrozenHost["newBroker"]>>();
  const { host, starts } = setUp({
    ...options,
    app(own) {
      const broker = (name: string) => () =>
        brokers.get(name) ?? brokers.set(name, own.newBroker()).get(name)!;
      return { partitions: { a: broker("a"), b: broker("b") }, place: (key) => key };
    },
  });
  await host.request(async (jobs) => {
    await jobs.for("a").enqueue(tasks, 0, { delay: "10m" });
    await jobs.for("b").enqueueMany(tasks, Array(12).fill({ body: 0, delay: "5m" }));
    jobs.for("a").drainInBackground();
  });
  await host.pass(DAY);
  expect(starts).toEqual([...Array(12).fill(300), 600].map((at) => expect.closeTo(at, -1)));
  expect(host.asked).toEqual([...new Set(starts)]);
});

describe("a background drain", () => {
  test("is extended by each request that joins it, and no request outlives its own time", async () => {
    const { host, starts } = setUp({ handler: { concurrency: 2 } });
    for (let n = 0; n < 8; n++) {
      await host.request(inBackground(30));
      await host.pass(25);
    }
    await host.pass(HOUR);
    expect(starts).toEqual([0, 25, 50, 75, 100, 125, 150, 175]);
    expect(host.longestMs).toBeLessThanOrEqual(50_000);
    expect(host.asked).toEqual([]);
  });

  test("takes jobs again that did not fit before its extension", async () => {
    const { host, starts } = setUp({ handler: { concurrency: 1 }, copies: () => 0 });
    await host.request((jobs) =>
      jobs.enqueueMany(
        tasks,
        [0, 0, 0, 23, 23, 1].map((body) => ({ body })),
      ),
    );
    await host.request(inBackground(70, {}, others));
    await host.pass(47);
    await host.request((jobs) => jobs.drainInBackground());
    await host.pass(HOUR);
    expect(starts).toEqual([0, 0, 0, 0, 0, 23, 47]);
  });

  test("is not shortened by a request with less time", async () => {
    const { host, starts } = setUp();
    await host.request(inBackground(40));
    await host.pass(1);
    await host.request(inBackground(10, { maxTime: 2_000 }, others));
    await host.pass(HOUR);
    expect([starts, host.asked]).toEqual([[0, 1], []]);
  });

  test("leaves other queues to the drain that it asks for", async () => {
    const { host, starts } = setUp({ handler: { maxAttempts: 1 } });
    const short = { maxTime: 5_000, queues: ["others"] };
    const { id } = await host.request(inBackground(20, short));
    await host.request(inBackground(0, short, others));
    await host.pass(HOUR);
    expect(starts).toEqual([0, 1]);
    expect(await host.request((jobs) => jobs.find(tasks, id))).toBeUndefined();
    await host.request((jobs) =>
      expect(() => jobs.drainInBackground({ queues: ["task"] })).toThrow("no such queue"),
    );
  });

  test("names that cure when a job dies in it", async () => {
    const { host } = setUp({ handler: { maxAttempts: 1 } });
    const inShort = await host.request(inBackground(20, { maxTime: 5_000 }));
    await host.pass(HOUR);
    const inLong = await host.request((jobs) => jobs.enqueue(tasks, 100));
    await host.pass(HOUR);
    const errorOf = async ({ id }: { id: string }) =>
      (await host.request((jobs) => jobs.find(tasks, id)))?.failure?.message;
    expect(await errorOf(inShort)).toContain("give drainInBackground the option queues");
    expect(await errorOf(inLong)).toEndWith("give the drain more time");
  });
});
