/** Tests that a busy queue starves no other, and that a lasting drain leaves nothing to a next one. */
import { describe, expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { BrokerError, BrokerRefusedError } from "../../../src/errors.ts";
import { every, schedules } from "../../../src/schedules/mod.ts";
import { BusyWorld } from "../../support/busy_world.ts";
import { noStrayRejections, World } from "../../support/world.ts";

noStrayRejections();

const startsOf = (world, name) =>
  world.eventTimes.filter(
    (_, index) => world.events[index].type === "started" && world.events[index].queue === name,
  );

describe("a drain of 50 s", () => {
  test("runs nine videos of 5 s beside a backlog of mails", async () => {
    const world = new BusyWorld();
    await world.add(900, {}, "mails");
    await world.add(50, {}, "videos");
    const queues = [
      queue("mails").handle(world.takes(2_000), { concurrency: 10 }),
      queue("videos").handle(world.takes(5_000)),
    ];
    for (const videos of [9, 18, 27]) {
      const { jobs, acked } = await world.drain({ queues }, { maxTime: 50_000 });
      expect([startsOf(world, "videos").length, acked]).toEqual([videos, jobs]);
    }
  });

  test.each([
    [1, 1_000, 10],
    [4, 1_000, 0],
    [10, 4_000, 30],
  ])(
    "in %d slots ends the jobs of %d ms that fit, also beside and after one of 25 s",
    async (concurrency, ms, at) => {
      const world = new BusyWorld();
      const ids = await world.add(700);
      const work = queue("work").handle(({ id }) => world.platform.sleep(id === ids[at] ? 25_000 : ms), {
        concurrency,
      });
      for (const extremeMs of [25_000, 0, 0]) {
        const { jobs, acked } = await world.drain({ queues: [work] }, { maxTime: 50_000 });
        expect(acked).toBe(jobs);
        expect(acked).toBeGreaterThan((0.85 * (48_000 * concurrency - extremeMs)) / ms);
      }
    },
  );
});

test.each(["bounded", "lasting"])(
  "a %s drain that finds a long job at its end serves its other queues again",
  async (kind) => {
    const world = new BusyWorld(kind);
    let hasLong = false;
    world.broker.survey = async (all) =>
      all.map(({ name }) => (name === "long" && !hasLong ? { kind: "idle", delayed: 0 } : { kind: "busy" }));
    await world.add(1, {}, "mails");
    await world.add(1, { delayMs: 20_000 }, "mails");
    await world.add(1, {}, "long");
    const queues = [
      queue("mails").handle(() => (hasLong = true)),
      queue("long").handle(world.takes(100_000)),
    ];
    await world.drain({ queues }, { maxWait: 0 });
    expect(startsOf(world, "mails")[1]).toBeWithin(20_000, 21_000);
  },
);

describe("a lasting drain", () => {
  const drain = (world, options) => world.drain(options, { maxWait: 0 });
  const everyTenSeconds = (handler) => schedules(every("tick", "10s", handler, "tick"));
  /** The link has no records, so schedules need the broker behind it. */
  const drainScheduled = (world, work) => {
    const broker = Object.defineProperty(world.broker.engine, "requests", { value: 1 });
    return world.drain({ queues: [work], schedules: everyTenSeconds(work) }, { maxWait: 0 }, broker);
  };
  async function busyFor(world, seconds) {
    await world.add(seconds, {}, "busy");
    return queue("busy").handle(world.takes(1_000));
  }

  test("misses no occurrence behind a job of 100 s", async () => {
    const world = new BusyWorld("lasting");
    await world.add(1);
    const work = queue("work").handle(({ body }) => world.platform.sleep(body === "tick" ? 1 : 101_000));
    expect((await drainScheduled(world, work)).acked).toBe(11);
  });

  test("misses no occurrence in a backlog with a dead letter", async () => {
    const world = new BusyWorld("lasting");
    const bad = (await world.add(101))[3];
    const work = queue("work").handle(
      (job) =>
        job.id === bad ? job.deadLetter("bad") : world.platform.sleep(job.body === "tick" ? 1 : 1_000),
      { keepDead: { most: 10 } },
    );
    expect((await drainScheduled(world, work)).acked).toBe(110);
  });

  test.each([BrokerError, BrokerRefusedError])("opens a queue again after a %p", async (Failure) => {
    const world = new BusyWorld("lasting");
    const mails = queue("mails").handle(() => {});
    const open = world.broker.queue.bind(world.broker);
    world.broker.survey = async (all) =>
      all.map(({ name }) =>
        name === "mails" && world.platform.now() < 5_000 ? { kind: "idle", delayed: 0 } : { kind: "busy" },
      );
    world.broker.queue = (name, settings) => {
      if (name === "mails" && world.platform.now() < 20_000) throw new Failure("memory", "open", "away");
      return open(name, settings);
    };
    world.addIn(5_000, "mails");
    await drain(world, { queues: [await busyFor(world, 60), mails] });
    expect(startsOf(world, "mails")[0]).toBeWithin(20_000, 32_000);
  });

  test.each([
    ["lasting", [10, 10]],
    ["bounded", Array(20).fill(1)],
  ])("honours a batch's wait, unlike a bounded one: %s", async (kind, expected) => {
    const world = new BusyWorld(kind);
    const sizes = [];
    const work = queue("work").handleBatch((jobs) => void sizes.push(jobs.length), {
      batchSize: 10,
      wait: "5s",
    });
    for (let number = 1; number <= 20; number++) world.addIn(500 * number, "work");
    await drain(world, { queues: [await busyFor(world, 12), work] });
    expect(sizes).toEqual(expected);
  });
});

describe.each([
  ["a worker", () => new World()],
  ["a worker whose claims wait", () => new World({ waits: true })],
  ["a lasting drain", () => new BusyWorld("lasting")],
])("in %s", (_, newWorld) => {
  test("other queues get a turn between last chances, which still run alone", async () => {
    const world = newWorld();
    await world.add(6, {}, "exports");
    await (await world.engineQueue("exports", 100)).claim({ leaseId: "gone", max: 6, waitMs: 0 });
    await world.platform.pass(101);
    const beside = [];
    const runExport = async () => {
      if (beside.length === 0) await world.add(5, {}, "mails");
      const held = (await world.sizes("exports")).held - 1 + (await world.sizes("mails")).held;
      const before = world.told("started").length;
      await world.platform.sleep(4_000);
      beside.push(held + world.told("started").length - before);
    };
    const queues = [
      queue("exports").handle(runExport, { maxAttempts: 2, concurrency: 6 }),
      queue("mails").handle(world.takes(50)),
    ];
    if (world.drain) await world.drain({ queues });
    else {
      const worker = await world.startDefinition(createJobs({ queues, log() {} }).worker());
      await world.platform.pass(26_000);
      await world.platform.run(worker.stop());
    }
    expect(beside).toEqual([0, 0, 0, 0, 0, 0]);
    expect(startsOf(world, "mails")[4]).toBeLessThan(startsOf(world, "exports")[1]);
  });
});
