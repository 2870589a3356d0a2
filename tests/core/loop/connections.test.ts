/** Tests that waiting for one of a host's few connections costs a job nothing, and that queues take turns. */
import { describe, expect, test } from "bun:test";
import { queue } from "../../../runtimes/app/mod.ts";
import { seededRandom } from "../../../runtimes/simulated.ts";
import { BusyWorld } from "../../support/busy_world.ts";
import { noStrayRejections } from "../../support/world.ts";

noStrayRejections();

const times = (count, make) => Promise.all(Array.from({ length: count }, make));
const largestBurst = (all) =>
  Math.max(...all.map((from) => all.filter((at) => at >= from && at < from + 900).length));

/** Each takes at most 4 s if it need not wait. */
const SLOW_JOBS = {
  "one call": (world) => world.call("slow", 4_000),
  "a late call": (world) => world.platform.sleep(1_000).then(() => world.call("slow", 3_000)),
  "calls in a row": async (world) => {
    for (const ms of [20, 3_900, 20]) await world.call("slow", ms);
  },
  "parallel calls": (world) => times(12, () => world.call("slow", 4_000)),
};

describe.each(["bounded", "lasting"])("in a %s drain", (kind) => {
  describe.each(Object.entries(SLOW_JOBS))("jobs with %s", (_, work) => {
    const slow = (world) => queue("slow").handle(() => work(world), { concurrency: 20, timeout: "5s" });

    test("do not time out, and a mail waits for at most one of their calls", async () => {
      const world = new BusyWorld(kind);
      await world.add(60, {}, "slow");
      const dueAt = [1_500, 9_100, 17_300, 26_000];
      for (const at of dueAt) world.addIn(at, "mails");
      const mails = queue("mails").handle(() => world.call("mail", 30), { timeout: "1s" });
      expect(await world.drain({ queues: [slow(world), mails] })).toMatchObject({ jobs: 64, acked: 64 });
      expect(Math.max(...world.timesOf("mail").map((at, index) => at - dueAt[index]))).toBeLessThan(4_100);
    });

    test.each([0, 1_500])(
      "neither bunch nor slow down jobs with a rate that come after %d ms",
      async (ms) => {
        const world = new BusyWorld(kind);
        await world.add(60, {}, "slow");
        if (ms === 0) await world.add(40, {}, "mails");
        else world.addIn(ms, "mails", 40);
        const options = { concurrency: 10, limits: { rate: { jobs: 2, per: "1s" } } };
        await world.drain({
          queues: [slow(world), queue("mails").handle(() => world.call("mail", 30), options)],
        });
        expect(largestBurst(world.timesOf("mail"))).toBe(2);
        expect(world.timesOf("mail")[39]).toBeLessThan(25_000);
      },
    );
  });

  test("a job starts when it can send, so that a timeout of its own SDK does not run either", async () => {
    const world = new BusyWorld(kind);
    const random = seededRandom(1);
    const waits = [];
    const work = async () => {
      const [startedAt, ms] = [world.platform.now(), 2_000 + Math.floor(8_000 * random())];
      await world.platform.sleep(5);
      await world.call("slow", ms);
      waits.push(world.platform.now() - startedAt - ms);
    };
    await world.add(50);
    await world.drain({ queues: [queue("work").handle(work, { concurrency: 20 })] });
    expect(waits).toEqual(Array(50).fill(5));
  });

  test("more queues than connections get equal shares", async () => {
    const world = new BusyWorld(kind);
    const names = [..."abcdefgh"];
    for (const name of names) await world.add(20, {}, name);
    const queues = names.map((name, index) =>
      queue(name).handle(() => world.call(name, 2_000), { concurrency: 2 + 3 * index }),
    );
    expect((await world.drain({ queues })).ms).toBeLessThan(1.1 * 64_000);
    for (const name of names)
      expect(world.timesOf(name).filter((at) => at < 32_000).length).toBeWithin(8, 15);
  });

  test("batches and parallel steps do not time out", async () => {
    const world = new BusyWorld(kind);
    await world.add(40, {}, "batches");
    await world.add(10, {}, "runs");
    const options = { concurrency: 10, timeout: "5s", maxAttempts: 1 };
    const batches = queue("batches").handleBatch(
      (jobs) => Promise.all(jobs.map((job) => job.fetch("http://127.0.0.1/batch/4000"))),
      { ...options, batchSize: 10 },
    );
    const runs = queue("runs").workflow(
      (run) =>
        times(4, (_, index) => run.step(`step ${index}`, async () => void (await world.call("step", 4_000)))),
      options,
    );
    expect(await world.drain({ queues: [batches, runs] })).toMatchObject({ acked: 50, dead: 0 });
    expect(world.sent.length).toBe(80);
  });

  test.each([
    ["handlers", (hang, options) => queue("hooks").handle(hang, options)],
    ["steps", (hang, options) => queue("hooks").workflow((run) => run.step("hang", hang), options)],
  ])("%s whose requests hang time out, and give their connections back", async (_, define) => {
    const world = new BusyWorld(kind);
    await world.add(3, {}, "hooks");
    world.addIn(1_000, "mails", 20);
    const hooks = define(() => times(8, () => world.call("hook", Infinity)), {
      concurrency: 3,
      timeout: "5s",
      maxAttempts: 1,
    });
    const mails = queue("mails").handle(() => world.call("mail", 30), { timeout: "1s" });
    expect(await world.drain({ queues: [hooks, mails] })).toMatchObject({ acked: 20, dead: 3 });
    expect(world.timesOf("mail")[0]).toBeLessThan(7_500);
  });

  test("a handler that never stops making parallel requests times out", async () => {
    const world = new BusyWorld(kind);
    await world.add(1);
    const crawl = async (job) => {
      for (;;) await job.fetch("http://127.0.0.1/page/300");
    };
    const work = queue("work").handle((job) => times(10, () => crawl(job)), {
      timeout: "5s",
      maxAttempts: 1,
    });
    const { dead, ms } = await world.drain({ queues: [work] });
    expect([dead, Math.round(ms / 1_000)]).toEqual([1, 10]);
  });

  test("a request outlives its handler's timeout while no other needs its connection", async () => {
    const world = new BusyWorld(kind);
    await world.add(1);
    let response = null;
    const work = queue("work").handle(async () => (response = await world.call("slow", 9_000)), {
      timeout: "1s",
      maxAttempts: 1,
    });
    await world.drain({ queues: [work] });
    await world.platform.pass(9_000);
    expect(response.ok).toBe(true);
  });

  // The last column has the simulated milliseconds that 0.7.0 took.
  test.each([
    ["never fetch", 4_000, 0, 0, 150, 15_168],
    ["stream", 0, 40, 4_000, 150, 15_628],
    ["fetch late", 4_000, 40, 0, 150, 15_298],
    ["fetch a little late", 150, 10, 0, 1_000, 3_664],
    ["prepare a call of the same length", 200, 300, 0, 300, 17_901],
    ["make one quick call", 0, 20, 0, 1_000, 4_096],
  ])("jobs that %s keep their speed", async (_, beforeMs, callMs, afterMs, count, formerMs) => {
    const world = new BusyWorld(kind);
    const random = seededRandom(1);
    const work = async () => {
      const [before, call, after] = [beforeMs, callMs, afterMs].map((ms) => Math.ceil(ms * (0.5 + random())));
      if (before > 0) await world.platform.sleep(before);
      if (call > 0) await world.call("work", call);
      if (after > 0) await world.platform.sleep(after);
    };
    await world.add(count);
    const { ms } = await world.drain({ queues: [queue("work").handle(work, { concurrency: 50 })] });
    expect(ms).toBeLessThan(1.1 * formerMs);
  });

  test("jobs without requests start while all connections are taken", async () => {
    const world = new BusyWorld(kind);
    await world.add(5, {}, "slow");
    world.addIn(1_000, "local", 20);
    const ran = [];
    const slow = queue("slow").handle(() => world.call("slow", 60_000), { concurrency: 5 });
    const local = queue("local").handle(() => world.platform.sleep(ran.push(world.platform.now()) && 9_000), {
      concurrency: 20,
    });
    await world.drain({ queues: [slow, local] });
    expect(ran[19]).toBeLessThan(2_000);
  });
});
