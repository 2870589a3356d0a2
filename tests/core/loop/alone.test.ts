/** Runs the loop by itself: on the memory broker, with a runner of a few lines, and no other part of Eddy. */
import { expect, test } from "bun:test";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { SimulatedPlatform } from "../../../runtimes/simulated.ts";
import { WorkerStoppedError } from "../../../src/errors.ts";
import { prepareDrain } from "../../../src/loop/drain.ts";
import { Loop } from "../../../src/loop/loop.ts";
import { CallView } from "../../../src/loop/views.ts";

const SETTINGS = { leaseMs: 3_000, requestTimeoutMs: 500, dedupeWindowMs: 0 };
const OPTIONS = {
  concurrency: 1,
  prefetch: "auto",
  autoCeiling: undefined,
  claimAhead: false,
  batchSize: 1,
  batchWaitMs: 0,
  timeoutMs: undefined,
  settleWithinMs: 250,
  pollMinMs: 50,
  pollMaxMs: 5_000,
  safetyPollMs: 40_000,
  settings: SETTINGS,
};
const TIMES = { grace: 0, abortWaitMs: 100, settleWaitMs: 100 };

/** Returns a loop with a queue of jobs that each take `jobMs`. With `limits`, it is a drain's. */
async function loopWith(count, jobMs, limits?) {
  const platform = new SimulatedPlatform();
  const broker = new MemoryBroker({ now: () => platform.now() });
  const queue = broker.queue("work", SETTINGS);
  await queue.open();
  const job = { body: "", headers: {}, delayMs: 0, priority: "normal" };
  await queue.enqueue(
    "request",
    Array.from({ length: count }, (_, index) => ({ ...job, id: `${index}` })),
  );

  const { budget, createDrain } = limits ? prepareDrain(platform, broker, limits) : {};
  const loop = new Loop(platform, budget);
  const events = [];
  const createRunner = (state) => {
    const end = (call, verdict) => {
      if (call.isOver) return;
      state.removeCall(call);
      state.claimSize.noteJobTime(platform.now() - call.startedAt, platform.now());
      state.addVerdict(call.held[0], verdict, platform.now());
      loop.changed();
    };
    return {
      start(jobs, now) {
        const call = new CallView(jobs, now);
        state.addCall(call);
        state.markStarted(jobs[0]);
        platform.setTimer(jobMs, () => end(call, { kind: "ack" }));
        return now;
      },
      abort: (call) => end(call, { kind: "release" }),
      giveUp: (call) => end(call, { kind: "release" }),
    };
  };
  loop.add({ broker, queue, options: OPTIONS, maxBytes: 1e6, emit: (one) => events.push(one), createRunner });
  budget?.noteQueuesOpened(0);
  const eventsOf = (type) => events.filter((event) => event.type === type);
  return { platform, queue, loop, budget, createDrain, eventsOf };
}

/** Drains the jobs. Returns whether the time ran out, when the drain ended, and the jobs that are left. */
async function drain(count, jobMs, limits) {
  const open = { maxMs: Infinity, maxRequests: Infinity, maxJobs: Infinity, maxCpuMs: Infinity };
  const all = { ...open, maxWaitMs: 0, waitsForDelayed: false, cpuMsPerJob: 0, ...limits };
  const { platform, queue, loop, budget, createDrain } = await loopWith(count, jobMs, all);
  const ending = createDrain(loop).run({ times: TIMES });
  const ended = ending.then(async (isOutOfTime) => {
    const { ready, held } = await queue.sizes();
    return { isOutOfTime, ms: budget.time.elapsedMs, ready, held };
  });
  return await platform.run(ended);
}

test("claims of quick jobs grow to 16, and each job is acked once", async () => {
  const { platform, loop, queue, eventsOf } = await loopWith(100, 1);
  await loop.start();
  await platform.pass(1_000);
  expect(
    eventsOf("claimed")
      .slice(0, 10)
      .map(({ asked }) => asked),
  ).toEqual([1, 1, 2, 2, 4, 4, 8, 8, 16, 16]);
  expect(eventsOf("settled").map(({ jobId }) => Number(jobId))).toEqual([...Array(100).keys()]);
  expect(await queue.sizes()).toMatchObject({ ready: 0, held: 0 });
});

test("a claim holds 250 ms of work", async () => {
  const { platform, loop, eventsOf } = await loopWith(100, 50);
  await loop.start();
  await platform.pass(3_000);
  expect(Math.max(...eventsOf("claimed").map(({ asked }) => asked))).toBe(5);
});

test("a long job's lease is renewed after each third of it", async () => {
  const { platform, loop, eventsOf } = await loopWith(1, 10_500);
  await loop.start();
  await platform.pass(11_000);
  expect(eventsOf("renewed")).toHaveLength(10);
  expect(eventsOf("settled")).toMatchObject([{ jobId: "0", verdict: "ack" }]);
  expect(eventsOf("lost")).toEqual([]);
});

test("a stop aborts the running job, and gives it back", async () => {
  const { platform, loop, queue } = await loopWith(3, 10_000);
  await loop.start();
  await platform.pass(100);
  await platform.run(loop.stop(new WorkerStoppedError("the test is over"), TIMES));
  expect(await queue.sizes()).toMatchObject({ ready: 3, held: 0 });
});

test.each([
  ["its queue is empty", 10, 100, {}, { isOutOfTime: false, ms: 1_000, ready: 0 }],
  ["it has taken its jobs", 10, 100, { maxJobs: 4 }, { isOutOfTime: false, ms: 400, ready: 6 }],
  ["no other job fits", 10, 400, { maxMs: 1_000 }, { isOutOfTime: false, ms: 800, ready: 8 }],
  ["only its reserve is left", 1, 5_000, { maxMs: 1_000 }, { isOutOfTime: true, ms: 900, ready: 1 }],
])("a drain ends when %s", async (_, count, jobMs, limits, expected) => {
  expect(await drain(count, jobMs, limits)).toEqual({ ...expected, held: 0 });
});
