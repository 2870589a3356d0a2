import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { drain } from "../../../src/worker/drain/drain.ts";
import { uneven } from "../../hosts/busy/call_figures.ts";
import { drained } from "../../support/draining.ts";
import { expectNoOverlap, noStrayRejections, World } from "../../support/world.ts";

noStrayRejections();

describe("claiming ahead", () => {
  /** Returns the share of the time in which a handler ran, from the first start to the last end. */
  async function busyShare(options: { claimAhead: boolean; jobs: number; waits?: boolean }): Promise<number> {
    const world = new World({ roundTripMs: 10, waits: options.waits ?? false });
    await world.add(options.jobs);
    const spans: [number, number][] = [];
    const worker = await world.start(
      async () => {
        const from = world.platform.now();
        await world.platform.sleep(10);
        spans.push([from, world.platform.now()]);
      },
      { claimAhead: options.claimAhead },
    );
    await world.untilEmpty();
    await world.platform.run(worker.stop());
    expectNoOverlap(world.broker.claims);
    // The first 40 jobs are ignored, because their claims are too small to hide the link.
    const steady = spans.slice(40);
    const busy = steady.reduce((sum, [from, to]) => sum + to - from, 0);
    return busy / ((steady.at(-1)?.[1] ?? 0) - (steady[0]?.[0] ?? 0));
  }

  test("keeps a slot busy with 10 ms jobs over a 10 ms link", async () => {
    expect(await busyShare({ claimAhead: true, jobs: 1_000 })).toBeGreaterThanOrEqual(0.97);
    expect(await busyShare({ claimAhead: false, jobs: 1_000 })).toBeLessThan(0.96);
  });

  test("also works if claims wait for jobs, and so do not show how fast the link is", async () => {
    expect(await busyShare({ claimAhead: true, jobs: 1_000, waits: true })).toBeGreaterThanOrEqual(0.97);
    expect(await busyShare({ claimAhead: false, jobs: 1_000, waits: true })).toBeLessThan(0.96);
  });

  test("does not happen after a short claim", async () => {
    const world = new World({ roundTripMs: 10, lacks: ["wake"] });
    await world.add(16 + 5);
    const worker = await world.start(world.takes(10), { prefetch: 16, pollMs: { min: 1, max: 1 } });
    await world.until(() => world.told("claimed").some((one) => one.got === 5));
    const claims = world.broker.claims.length;
    await world.until(() => world.told("finished").length === 20);
    expect(world.broker.claims.length).toBe(claims);
    await world.platform.run(worker.stop());
  });

  test("does not happen if claims ask for one job", async () => {
    const world = new World({ roundTripMs: 10 });
    await world.add(20);
    let ahead = 0;
    world.broker.fault = (asked) => {
      if (asked.claim !== undefined && world.told("started").length > world.told("finished").length)
        ahead += 1;
      return undefined;
    };
    const worker = await world.start(world.takes(10), { prefetch: 1 });
    await world.untilEmpty();
    expect(ahead).toBe(0);
    expect(world.told("started").length).toBe(20);
    await world.platform.run(worker.stop());
  });
});

/** A queue 50 ms away. Its jobs take as many milliseconds as their bodies say. */
class DistantQueue extends World {
  spans = [];
  startedIds = [];

  constructor(concurrency, options = {}, link = {}) {
    super({ roundTripMs: 50, ...link });
    const handle = ({ id, body }) => {
      this.startedIds.push(id);
      this.spans.push([this.platform.now(), this.platform.now() + body]);
      return this.platform.sleep(body);
    };
    this.concurrency = concurrency;
    const work = queue("work").handle(handle, { concurrency, ...options });
    this.worker = createJobs({ queues: [work], log() {} }).worker();
  }

  /** Adds jobs whose times are exponentially distributed. */
  async addUneven(count, ms) {
    for (let n = 1; n <= count; n++)
      await this.add(1, { body: `${Math.ceil(-ms * Math.log(uneven(n, 1, 0)))}` });
  }

  /** Returns the share of busy slots from the start of this job until the last start. */
  busyShareFrom(job) {
    const [[from], [to]] = [this.spans[job], this.spans.at(-1)];
    const busy = this.spans.map(([start, end]) => Math.max(0, Math.min(to, end) - Math.max(from, start)));
    return busy.reduce((sum, ms) => sum + ms) / (to - from) / this.concurrency;
  }

  get released() {
    return this.told("settled").filter(({ verdict }) => verdict === "release").length;
  }
}

test("a worker claims ahead for jobs with two attempts", async () => {
  const world = new DistantQueue(8, { maxAttempts: 2 });
  await world.add(200, { body: "300" });
  await world.startDefinition(world.worker);
  await world.untilEmpty();
  expect(world.busyShareFrom(50)).toBeGreaterThan(0.95);
});

describe.each(["worker", "drain"])("a batch handler with eight slots in a %s", (runner) => {
  /** Runs 3,000 jobs in batches of 20, whose calls take 100 ms. */
  async function ranBatches(options = {}, link = {}) {
    const world = new DistantQueue(8, {}, link);
    const sizes = [];
    const handle = (batch) => {
      sizes.push(batch.length);
      world.spans.push([world.platform.now(), world.platform.now() + 100]);
      return world.platform.sleep(100);
    };
    const work = queue("work").handleBatch(handle, { batchSize: 20, concurrency: 8, ...options });
    const worker = createJobs({ queues: [work], log() {} }).worker();
    await world.add(3_000);
    await (runner === "drain" ? drained(world, worker) : world.startDefinition(worker));
    await world.untilEmpty();
    const asked = world.told("claimed").map((claim) => claim.asked);
    return { busy: world.busyShareFrom(20), released: world.released, sizes, mostAsked: Math.max(...asked) };
  }

  test.each([true, false])("keeps them busy (exchange: %j)", async (exchange) => {
    const { busy, released, sizes } = await ranBatches({}, { exchange });
    expect(busy).toBeGreaterThan(0.95);
    expect([released, sizes.length]).toEqual([0, 150]);
  });

  test("gets only full batches from a broker that limits its claims", async () => {
    const { sizes, mostAsked } = await ranBatches({}, { limits: { maxBatch: 50 } });
    expect([mostAsked, ...new Set(sizes)]).toEqual([40, 20]);
  });

  test.each([20, 50])("claims %d jobs if that is its prefetch", async (prefetch) => {
    expect((await ranBatches({ prefetch })).mostAsked).toBe(prefetch);
  });
});

describe("slow jobs", () => {
  test("are not claimed ahead only to be released, and quick ones are claimed ahead again", async () => {
    const world = new DistantQueue(50);
    await world.addUneven(600, 3_000);
    await world.startDefinition(world.worker);
    await world.untilEmpty();
    expect(world.released).toBeGreaterThan(0);
    expect(world.released).toBeLessThan(60);

    await world.addUneven(4_000, 100);
    await world.untilEmpty();
    expect(world.busyShareFrom(3_000)).toBeGreaterThan(0.95);
  });
});

describe("a drain with an ample budget", () => {
  test.each([20, 100, 300])("is as busy as a worker with uneven jobs of %d ms", async (ms) => {
    const [ofWorker, ofDrain] = [new DistantQueue(16), new DistantQueue(16)];
    for (const world of [ofWorker, ofDrain]) await world.addUneven(1_500, ms);
    await ofWorker.startDefinition(ofWorker.worker);
    await ofWorker.untilEmpty();
    await drained(ofDrain, ofDrain.worker, { budget: { maxTime: 50_000, maxRequests: 1_000 } });
    expect(ofDrain.busyShareFrom(500)).toBeGreaterThan(ofWorker.busyShareFrom(500) - 0.05);
  });

  test("claims ahead although each claim finds a further slot free", async () => {
    const world = new DistantQueue(50);
    for (let n = 0; n < 1_000; n++)
      await world.add(1, { body: `${Math.ceil(75 + 150 * uneven(n + 1, 1, 0))}` });
    await drained(world, world.worker);
    expect(world.busyShareFrom(200)).toBeGreaterThan(0.95);
  });

  test.each([true, false])("starts no waiting job after its cancel (exchange: %j)", async (exchange) => {
    const world = new DistantQueue(8, {}, { exchange });
    await world.add(24, { body: "300" });
    await world.add(8, { body: "1000" });
    await world.add(16, { body: "300" });
    const draining = drain(world.worker, { broker: world.broker, platform: world.platform });
    await world.until(() => world.startedIds.includes("job31"));
    await world.platform.pass(450);
    expect(await (await world.engineQueue()).cancel("job34")).toBe("held");
    expect(await world.platform.run(draining)).toMatchObject({ acked: 47 });
    expect(world.startedIds).not.toContain("job34");
  });

  test("renews no lease whose jobs have started", async () => {
    const world = new DistantQueue(8);
    await world.add(200, { body: "600" });
    await drained(world, world.worker);
    expect(world.busyShareFrom(50)).toBeGreaterThan(0.95);
    expect(world.told("renewed")).toEqual([]);
  });

  test("keeps no job behind a slow one with a number as prefetch", async () => {
    const world = new DistantQueue(8, { prefetch: 1 });
    await world.addUneven(300, 300);
    const inHand = [];
    world.broker.fault = ({ claim }) => {
      const received = world.told("claimed").reduce((sum, { got }) => sum + got, 0);
      if (claim) inHand.push(received - world.told("finished").length + claim.max);
    };
    expect(await drained(world, world.worker)).toMatchObject({ acked: 300 });
    expect(Math.max(...inHand)).toBe(8);
  });

  test.each([
    [{ maxAttempts: 2 }, 8],
    [{ maxAttempts: 2, claimAhead: true }, 16],
    [{ maxAttempts: 3 }, 16],
  ])("with %j and eight slots, a kill can cost %d jobs an attempt", async (options, most) => {
    const world = new DistantQueue(8, options);
    await world.add(200, { body: "300" });
    const inHand = [];
    world.broker.fault = ({ claim }) => {
      const received = world.told("claimed").reduce((sum, { got }) => sum + got, 0);
      if (claim) inHand.push(received - world.told("finished").length + claim.max);
    };
    await drained(world, world.worker);
    expect(Math.max(...inHand)).toBe(most);
  });

  test("releases no slow jobs", async () => {
    const world = new DistantQueue(50);
    await world.addUneven(300, 3_000);
    expect(await drained(world, world.worker)).toMatchObject({ acked: 300, released: 0 });
  });

  test.each([{ maxTime: 3_000 }, { maxRequests: 110 }, { maxJobs: 300 }])(
    "stops claiming ahead before %j runs out",
    async (budget) => {
      const world = new DistantQueue(2);
      await world.add(1_200, { body: "60" });
      const wasAhead = [];
      world.broker.fault = ({ claim }) => {
        const received = world.told("claimed").reduce((sum, { got }) => sum + got, 0);
        if (claim) wasAhead.push(received - world.told("finished").length >= 2);
      };
      const report = await drained(world, world.worker, { budget });
      expect(report).toMatchObject({ acked: report.jobs, lost: 0 });
      expect(report.stopped).not.toBe("empty");
      expect(wasAhead).toContain(true);
      expect(wasAhead.slice(-2)).toEqual([false, false]);
    },
  );
});

describe("verdicts if claims wait at the broker", () => {
  /** Returns all requests except the opening, with the times when they were sent. */
  async function requests(roundTripMs: number, jobs: number): Promise<{ verb: string; at: number }[]> {
    const world = new World({ roundTripMs, waits: true });
    await world.add(jobs);
    const sent: { verb: string; at: number }[] = [];
    world.broker.fault = ({ verb }) => {
      sent.push({ verb, at: world.platform.now() });
      return undefined;
    };
    const worker = await world.start(async () => {}, { prefetch: 16 });
    await world.until(() => world.told("settled").length === jobs);
    await world.platform.run(worker.stop());
    return sent.slice(1);
  }

  test("for a few jobs wait for the request after the claim in flight", async () => {
    const sent = await requests(2, 160);
    const alone = sent.filter(({ verb, at }, index) => {
      const next = sent[index + 1];
      return verb === "settle" && !(next?.verb === "claim" && next.at === at);
    });
    // The last ones had no request after them.
    expect(alone).toHaveLength(1);
  });

  test("wait only some milliseconds, even if that claim takes long", async () => {
    const sent = await requests(100, 64);
    const alone = sent.filter(({ verb, at }) => verb === "settle" && at % 100 !== 0);
    expect(alone.length).toBeGreaterThan(0);
    for (const { at } of alone) expect(at % 100).toBeLessThanOrEqual(5);
  });
});

describe("two claims of a queue never overlap", () => {
  test("for any link, number of slots and job time", async () => {
    await fc.assert(
      fc.property(
        fc.record({
          seed: fc.integer({ min: 1, max: 1_000_000 }),
          roundTripMs: fc.integer({ min: 0, max: 40 }),
          concurrency: fc.integer({ min: 1, max: 6 }),
          prefetch: fc.oneof(fc.constant("auto" as const), fc.integer({ min: 1, max: 20 })),
          jobMs: fc.integer({ min: 0, max: 60 }),
          exchange: fc.boolean(),
          failures: fc.integer({ min: 0, max: 30 }),
        }),
        async ({ seed, roundTripMs, concurrency, prefetch, jobMs, exchange, failures }) => {
          const world = new World({ roundTripMs, lacks: exchange ? [] : ["exchange"], simulated: { seed } });
          await world.add(60);
          world.broker.fault = () => {
            const roll = world.platform.random() * 100;
            if (roll >= failures) return undefined;
            return roll < failures / 2 ? "lost" : "replyLost";
          };
          const ran: string[] = [];
          const worker = await world
            .start(world.takes(jobMs, ran), { concurrency, prefetch })
            .catch(() => undefined);
          if (worker === undefined) return;
          await world.untilEmpty();
          expectNoOverlap(world.broker.claims);
          expect(new Set(ran).size).toBe(60);
          await world.platform.run(worker.stop());
        },
      ),
      { numRuns: 40 },
    );
  });
});
