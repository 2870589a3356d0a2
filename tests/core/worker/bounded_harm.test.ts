/** Jobs and steps that kill their worker, fit no drain, or must not run twice. */
import { describe, expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { drained } from "../../support/draining.ts";
import { noStrayRejections, World } from "../../support/world.ts";

noStrayRejections();

const MINUTE_MS = 60_000;
const work = queue("work");
const never = () => new Promise(() => {});
const heeds = ({ signal }) =>
  new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)));
const workerOf = (handler, more = {}) =>
  createJobs({ queues: [handler], log() {}, grace: 0, ...more }).worker();

/** Ways to run a function, which gets the job's id and something with a signal. */
const asJob = (call, options) => work.handle((job) => call(job.id, job), options);
const asStep = (call, options) =>
  work.workflow((run) => run.step("call", (step) => call(run.id, step)), options);
const asBatch = (call, options) => work.handleBatch((jobs) => call(jobs[0].id, jobs[0]), options);
const KINDS = [
  ["job", asJob],
  ["step", asStep],
];

test.each(KINDS)(
  "beside a %s that kills its worker, a healthy one runs at most four times",
  async (_, define) => {
    const world = new World();
    const starts = new Map();
    let current = null;
    const start = async () => {
      const line = world.broker.another();
      let isKilled = false;
      const call = async (id) => {
        if (isKilled) return never();
        starts.set(id, (starts.get(id) ?? 0) + 1);
        await world.platform.sleep(id === "poison" ? 5_000 : 6_000);
        if (isKilled) return never();
        if (id !== "poison") return;
        isKilled = true;
        line.fault = () => "hangs";
        void current.stop();
        void start();
        return never();
      };
      const handler = define(call, { concurrency: 10, backoff: () => 1_000 });
      current = await world.startDefinition(workerOf(handler, { abortWaitMs: 0, settleWaitMs: 0 }), line);
    };
    await world.add(1, { id: "poison" });
    await world.add(5);
    await start();
    await world.untilEmpty("work", 120 * MINUTE_MS);
    expect(await world.peek("dead")).toMatchObject([{ id: "poison" }]);
    starts.delete("poison");
    expect([...starts.values()]).toEqual([4, 4, 4, 4, 4]);
    await world.platform.run(current.stop());
  },
);

/** Starts a drain of ten seconds each minute. */
async function crons(world, handler, minutes, budget = { maxTime: 10_000 }) {
  const worker = workerOf(handler);
  for (let minute = 0; minute < minutes; minute++) {
    const startedAt = world.platform.now();
    await drained(world, worker, { budget });
    await world.platform.pass(startedAt + MINUTE_MS - world.platform.now());
  }
}

describe.each(KINDS)("a %s that uses up a drain's whole budget", (_, define) => {
  async function minutesOfStarts(hang, options, minutes, world = new World()) {
    const starts = [];
    await world.add(1);
    const from = world.platform.now();
    const call = (_, given) => {
      starts.push(Math.floor((world.platform.now() - from) / MINUTE_MS));
      return hang(given);
    };
    await crons(world, define(call, options), minutes);
    return { starts, dead: await world.peek("dead") };
  }

  test.each([
    ["heeds", heeds],
    ["ignores", never],
  ])("and %s its signal waits 1, 10 and 60 minutes, and fails at the fourth time", async (_, hang) => {
    const { starts, dead } = await minutesOfStarts(hang, {}, 80);
    // Each wait begins when a drain ends, so the job just misses a cron.
    expect(starts).toEqual([0, 2, 13, 74]);
    expect(dead).toMatchObject([{ error: expect.stringContaining("does not fit into one drain") }]);
  });

  test("keeps the user's backoff, and fails at the fourth time whatever maxAttempts is", async () => {
    const { starts, dead } = await minutesOfStarts(heeds, { maxAttempts: 100, backoff: () => "30s" }, 10);
    expect(starts).toEqual([0, 1, 2, 3]);
    expect(dead).toHaveLength(1);
  });

  test("fails sooner if it has fewer attempts", async () => {
    const { starts, dead } = await minutesOfStarts(heeds, { maxAttempts: 2 }, 20);
    expect(starts).toEqual([0, 2]);
    expect(dead).toHaveLength(1);
  });

  test("gets all four times after other failures", async () => {
    const hang = (given) => (given.attempt <= 5 ? Promise.reject(new Error("Status 503")) : heeds(given));
    const { starts } = await minutesOfStarts(hang, { backoff: () => "30s" }, 15);
    expect(starts).toHaveLength(5 + 4);
  });

  test("is not told to pass on a signal that it heeds", async () => {
    const world = new World();
    await minutesOfStarts(heeds, {}, 1, world);
    const [{ reason }] = world.told("finished");
    expect(reason).toContain("does not fit into one drain");
    expect(reason).not.toContain("signal");
  });
});

describe("the count of whole budgets", () => {
  const SOON = { backoff: () => "30s" };

  test("starts again after a finished step", async () => {
    const world = new World();
    await world.add(1);
    const handler = work.workflow(async (run) => {
      for (const name of "ab") await run.step(name, (step) => (step.attempt <= 3 ? heeds(step) : name));
    }, SOON);
    await crons(world, handler, 12);
    expect(await world.peek("done")).toHaveLength(1);
  });

  test("starts again after a redrive", async () => {
    const world = new World();
    await world.add(1);
    let starts = 0;
    const handler = work.handle((job) => ++starts && heeds(job), SOON);
    await crons(world, handler, 6);
    await (await world.engineQueue()).redrive({ limit: 1 });
    await crons(world, handler, 8);
    expect(starts).toBe(4 + 4);
  });

  test("also ends a job that lacks requests", async () => {
    const world = new World({ simulated: { fetch: async () => new Response() } });
    await world.add(1);
    let starts = 0;
    const handler = work.handle(async (job) => {
      for (starts += 1; ;) await job.fetch("http://127.0.0.1/");
    });
    await crons(world, handler, 80, { maxRequests: 50 });
    expect(starts).toBe(4);
    expect(await world.peek("dead")).toHaveLength(1);
  });

  test("is the job's attempt on a broker that saves nothing", async () => {
    const world = new World({ lacks: ["full"] });
    await world.add(1);
    await crons(world, work.handle(heeds, SOON), 8);
    expect(await world.peek("dead")).toMatchObject([{ attempts: 4 }]);
  });
});

describe("with maxAttempts 1", () => {
  const ONCE = { maxAttempts: 1 };

  async function stopsWorker(world, handler, more = {}) {
    const worker = await world.startDefinition(workerOf(handler, more));
    await world.platform.pass(1_000);
    await world.platform.run(worker.stop());
  }

  describe.each([
    ["a stop", stopsWorker],
    ["a drain's end", (world, handler) => crons(world, handler, 1)],
  ])("at %s", (_, interrupt) => {
    describe.each([
      ["job", asJob, { concurrency: 2 }],
      ["step", asStep, { concurrency: 2 }],
      ["batch", asBatch, { batchSize: 2 }],
    ])("a %s", (_, define, options) => {
      test.each([
        ["heeds", heeds],
        ["catches", (given) => heeds(given).catch(() => {})],
        ["ignores", never],
      ])("that %s its signal does not run again", async (_, hang) => {
        const world = new World();
        await world.add(1, { id: "charge" });
        let starts = 0;
        const handler = define((_, given) => ++starts && hang(given), { ...ONCE, ...options });
        await interrupt(world, handler);
        await crons(world, handler, 3);
        expect(starts).toBe(1);
        expect(await world.peek("dead")).toMatchObject([{ id: "charge" }]);
      });
    });
  });

  test.each(KINDS)("a %s that starts late in a drain does not run again", async (_, define) => {
    const world = new World();
    await world.add(12);
    await world.add(1, { id: "charge" });
    let starts = 0;
    const call = (id, given) => (id === "charge" ? ++starts && heeds(given) : world.platform.sleep(500));
    await crons(world, define(call, { ...ONCE, concurrency: 1 }), 4);
    expect(starts).toBe(1);
    expect(await world.peek("dead")).toMatchObject([
      { id: "charge", error: expect.stringContaining("only attempt") },
    ]);
  });

  test.each(KINDS)("a %s that ends soon after a stop is done", async (_, define) => {
    const world = new World();
    await world.add(1);
    const handler = define(() => world.platform.sleep(1_500), ONCE);
    await stopsWorker(world, handler);
    await crons(world, handler, 1);
    expect(await world.sizes()).toMatchObject({ ready: 0, delayed: 0, dead: 0 });
  });

  test("the acked jobs of an interrupted batch are done", async () => {
    const world = new World();
    for (const id of "ab") await world.add(1, { id });
    const handle = ([first, second]) => {
      first.ack();
      return heeds(second);
    };
    await stopsWorker(world, work.handleBatch(handle, ONCE));
    expect(await world.sizes()).toMatchObject({ ready: 0, delayed: 0 });
    expect(await world.peek("dead")).toMatchObject([{ id: "b" }]);
  });

  describe.each(KINDS)("a %s that has not begun goes back", (_, define) => {
    test.each([
      ["a context", 1_500, (wait) => ({ context: wait })],
      ["a context that outlasts the stop", 5_000, (wait) => ({ context: wait })],
      ["an around that outlasts the stop", 5_000, (wait) => ({ around: (run) => wait().then(run) })],
    ])("if it waits for %s", async (_, ms, moreOf) => {
      const world = new World();
      await world.add(1);
      let starts = 0;
      const handler = define(() => void ++starts, ONCE);
      await stopsWorker(
        world,
        handler,
        moreOf(() => world.platform.sleep(ms).then(() => ({}))),
      );
      await world.platform.pass(MINUTE_MS);
      expect(starts).toBe(0);
      await crons(world, handler, 1);
      expect(starts).toBe(1);
      expect(await world.peek("dead")).toEqual([]);
    });
  });

  test("a step that has lost its race does not run again for its undo", async () => {
    const world = new World();
    await world.add(1);
    let starts = 0;
    const handler = work.workflow(async (run) => {
      const charge = run.step("charge", () => ++starts && never(), { ...ONCE, undo() {} });
      await run.race({ charge, late: run.sleep("late", 100) });
    });
    await stopsWorker(world, handler);
    await crons(world, handler, 3);
    expect(starts).toBe(1);
    expect(await world.sizes()).toMatchObject({ ready: 0, delayed: 0 });
  });
});
