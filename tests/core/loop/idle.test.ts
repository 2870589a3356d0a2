import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { nextPollMs } from "../../../src/loop/polling.ts";
import { noStrayRejections, World } from "../../support/world.ts";

noStrayRejections();

const limits = { pollMinMs: 50, pollMaxMs: 5_000, safetyPollMs: 30_000 };

describe("the pause before the next poll", () => {
  test("doubles from the minimum to the maximum, with up to a quarter of jitter", () => {
    const most = [50, 100, 200, 400, 800, 1_600, 3_200, 5_000, 5_000, 5_000];
    for (const [index, ms] of most.entries()) {
      expect(nextPollMs(index + 1, 0, limits, false, undefined)).toBe(ms * 0.75);
      expect(nextPollMs(index + 1, 1, limits, false, undefined)).toBe(ms);
    }
  });

  test("is that of the safety poll while the queue is watched", () => {
    expect(nextPollMs(1, 1, limits, true, undefined)).toBe(30_000);
    expect(nextPollMs(50, 0, limits, true, undefined)).toBe(22_500);
  });

  test("is above 0, within the limits, and never longer than until the next job is due", async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 10_000 }),
        fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }),
        fc.boolean(),
        fc.option(fc.integer({ min: -5, max: 100_000 }), { nil: undefined }),
        (empty, random, watching, due) => {
          const ms = nextPollMs(empty, random, limits, watching, due);
          expect(ms).toBeGreaterThan(0);
          expect(ms).toBeLessThanOrEqual(watching ? 30_000 : 5_000);
          if (due !== undefined) expect(ms).toBeLessThanOrEqual(Math.max(0, due) + 2);
        },
      ),
    );
  });
});

describe("an idle worker without a watch", () => {
  test("polls at growing intervals with jitter", async () => {
    const world = new World({ lacks: ["wake"] });
    const worker = await world.start(() => {});
    await world.platform.pass(120_000);
    const gaps = world.told("idle").map((one) => one.nextLookMs);
    expect(gaps[0]).toBeLessThanOrEqual(50);
    const late = gaps.slice(8);
    expect(Math.min(...late)).toBeGreaterThanOrEqual(3_750);
    expect(Math.max(...late)).toBeLessThanOrEqual(5_000);
    expect(new Set(late).size).toBe(late.length);
    const claims = world.broker.claims;
    for (let i = 1; i < claims.length; i += 1) {
      expect((claims[i]?.at ?? 0) - (claims[i - 1]?.at ?? 0)).toBeCloseTo(gaps[i - 1] as number, 6);
    }
    await world.platform.run(worker.stop());
  });

  test("starts with short intervals again after a job", async () => {
    const world = new World({ lacks: ["wake"] });
    const worker = await world.start(() => {});
    await world.platform.pass(60_000);
    await world.add(1);
    await world.until(() => world.told("finished").length === 1, 6_000);
    const { length } = world.told("idle");
    await world.until(() => world.told("idle").length > length);
    expect(world.told("idle").at(-1)?.nextLookMs).toBeLessThanOrEqual(100);
    await world.platform.run(worker.stop());
  });

  test("starts a delayed job within milliseconds of its due time, although its intervals are longer", async () => {
    for (const delayMs of [100, 7_321, 25_000]) {
      const world = new World({ lacks: ["wake"] });
      await world.add(1, { delayMs });
      const worker = await world.start(() => {});
      await world.until(() => world.told("started").length === 1);
      const late = (world.eventTimes[world.events.findIndex((one) => one.type === "started")] ?? 0) - delayMs;
      expect(late).toBeGreaterThanOrEqual(0);
      expect(late).toBeLessThanOrEqual(5);
      await world.platform.run(worker.stop());
    }
  });
});

describe("an idle worker with a watch", () => {
  test("sends at most three requests a minute", async () => {
    const world = new World();
    const worker = await world.start(() => {});
    await world.platform.pass(1_000);
    const before = world.broker.count();
    await world.platform.pass(600_000);
    expect((world.broker.count() - before) / 10).toBeLessThanOrEqual(3);
    expect(world.broker.count() - before).toBeGreaterThanOrEqual(10);
    await world.platform.run(worker.stop());
  });

  test("also sends few requests if its claims wait at the broker", async () => {
    const world = new World({ waits: true });
    const worker = await world.start(() => {}, { lease: 60_000 });
    await world.platform.pass(120_000);
    expect(world.broker.count("claim")).toBeLessThanOrEqual(7);
    await world.platform.run(worker.stop());
  });

  test("starts a new job at once", async () => {
    const world = new World();
    const worker = await world.start(() => {});
    await world.platform.pass(12_345);
    await world.add(1);
    await world.platform.pass(0);
    expect(world.told("started").length).toBe(1);
    expect(world.told("woken").length).toBe(1);
    await world.platform.run(worker.stop());
  });

  test("starts a delayed job within milliseconds of its due time, if enqueued before or during its sleep", async () => {
    for (const meanwhile of [false, true]) {
      const world = new World();
      if (!meanwhile) await world.add(1, { delayMs: 8_000 });
      const worker = await world.start(() => {});
      await world.platform.pass(1_000);
      const from = meanwhile ? world.platform.now() : 0;
      if (meanwhile) await world.add(1, { delayMs: 8_000 });
      await world.until(() => world.told("started").length === 1);
      const at = world.eventTimes[world.events.findIndex((one) => one.type === "started")] ?? 0;
      expect(at - from).toBeGreaterThanOrEqual(8_000);
      expect(at - from).toBeLessThanOrEqual(8_005);
      await world.platform.run(worker.stop());
    }
  });

  for (const blind of [false, true]) {
    test(`starts a retry at its due time without another event${blind ? " or a hint from the broker" : ""}`, async () => {
      const world = new World({ blind });
      await world.add(1);
      const worker = await world.start(
        () => {
          throw new Error("again");
        },
        { maxAttempts: 4, backoff: () => 4_000 },
      );
      await world.until(() => world.told("started").length === 4);
      const at = world.events.flatMap((one, index) =>
        one.type === "started" ? [world.eventTimes[index] ?? 0] : [],
      );
      for (let i = 1; i < 4; i += 1) {
        expect((at[i] ?? 0) - (at[i - 1] ?? 0)).toBeGreaterThanOrEqual(4_000);
        expect((at[i] ?? 0) - (at[i - 1] ?? 0)).toBeLessThanOrEqual(4_005);
      }
      await world.platform.run(worker.stop());
    });
  }

  test("finds a job that came during an empty claim", async () => {
    const world = new World({ roundTripMs: 100 });
    const worker = await world.start(() => {});
    await world.platform.pass(5_000);
    // The broker finds nothing, and the job comes while that reply is in flight.
    await world.until(() => {
      const last = world.broker.claims.at(-1);
      return last !== undefined && last.answeredAt === undefined && world.platform.now() - last.at >= 60;
    });
    await world.add(1);
    const from = world.platform.now();
    await world.until(() => world.told("started").length === 1);
    expect(world.platform.now() - from).toBeLessThanOrEqual(200);
    await world.platform.run(worker.stop());
  });

  test("finds a job that came between the first poll and the watch", async () => {
    const world = new World();
    world.broker.fault = (asked) => (asked.verb === "watch" ? { delayMs: 300, replyMs: 300 } : undefined);
    const starting = world.start(() => {});
    await Promise.resolve();
    const worker = await starting;
    await world.add(1);
    await world.until(() => world.told("started").length === 1, 1_000);
    await world.platform.run(worker.stop());
  });

  test("finds a job that came before the watch, if the reply to the empty poll arrives after it began", async () => {
    const world = new World();
    world.broker.fault = ({ verb }) => {
      if (verb === "watch") return { delayMs: 50, replyMs: 10 };
      return verb === "exchange" ? { delayMs: 0, replyMs: 200 } : undefined;
    };
    world.platform.setTimer(20, () => void world.add(1));
    const worker = await world.start(() => {});
    await world.until(() => world.told("started").length === 1, 1_000);
    await world.platform.run(worker.stop());
  });

  test("restarts a watch that failed to begin, and polls meanwhile", async () => {
    const world = new World();
    world.broker.fault = (asked) => (asked.verb === "watch" && asked.nth < 4 ? "lost" : undefined);
    const worker = await world.start(() => {});
    expect(world.told("brokerError").map((one) => one.verb)).toEqual(["watch"]);
    await world.add(1);
    await world.until(() => world.told("started").length === 1, 200);
    await world.until(() => world.broker.breakWatches.size === 1, 60_000);
    expect(world.broker.count("watch")).toBe(5);
    const pauses = world.told("brokerError").map((one) => one.retryInMs ?? Number.NaN);
    for (const pause of pauses) expect(pause).toBeGreaterThanOrEqual(100);
    expect(new Set(pauses).size).toBe(4);
    await world.platform.run(worker.stop());
  });

  test("restarts a watch that broke, and finds the jobs that came meanwhile", async () => {
    const world = new World();
    const worker = await world.start(() => {});
    await world.platform.pass(40_000);
    for (const breaking of [...world.broker.breakWatches]) breaking(new Error("cut"));
    await world.add(1);
    await world.until(() => world.told("started").length === 1, 200);
    await world.until(() => world.broker.breakWatches.size === 1, 60_000);
    await world.add(1);
    await world.platform.pass(0);
    expect(world.told("started").length).toBe(2);
    await world.platform.run(worker.stop());
  });

  test("restarts a watch only once if it ends twice, or before it began", async () => {
    const world = new World();
    const worker = await world.start(() => {});
    const [breaking] = [...world.broker.breakWatches];
    breaking?.(new Error("cut"));
    breaking?.(new Error("cut again"));
    expect(world.told("brokerError").length).toBe(1);
    await world.platform.pass(60_000);
    expect(world.broker.breakWatches.size).toBe(1);
    expect(world.broker.count("watch")).toBe(2);
    await world.platform.run(worker.stop());
  });
});

describe("a busy worker", () => {
  test("does not poll while its slots are full", async () => {
    const world = new World({ lacks: ["wake"] });
    await world.add(1);
    const worker = await world.start(world.takes(60_000), { prefetch: 16, lease: 600_000 });
    await world.platform.pass(50_000);
    expect(world.broker.claims.length).toBeLessThanOrEqual(2);
    await world.untilEmpty();
    await world.platform.run(worker.stop());
  });

  test("with a free slot is notified of new jobs at once", async () => {
    const world = new World();
    await world.add(1);
    const worker = await world.start(world.takes(60_000), { concurrency: 2 });
    await world.platform.pass(5_000);
    await world.add(1);
    await world.platform.pass(0);
    expect(world.told("started").length).toBe(2);
    await world.untilEmpty();
    await world.platform.run(worker.stop());
  });
});
