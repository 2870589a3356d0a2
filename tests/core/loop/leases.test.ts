import { describe, expect, test } from "bun:test";
import {
  isWorthRenewing,
  leaseDeadline,
  leaseMarginMs,
  renewalDueAt,
  renewalRetryAt,
} from "../../../src/loop/lease_times.ts";
import { abortOf } from "../../support/handling.ts";
import { noStrayRejections, World } from "../../support/world.ts";

noStrayRejections();

describe("the times of a lease", () => {
  test("it is renewed after a third, and counts as lost before the broker ends it", () => {
    for (const leaseMs of [100, 1_000, 30_000, 600_000]) {
      expect(renewalDueAt(500, leaseMs)).toBeCloseTo(500 + leaseMs / 3, 6);
      expect(leaseDeadline(500, leaseMs)).toBeLessThan(500 + leaseMs);
      expect(leaseDeadline(500, leaseMs)).toBe(500 + leaseMs - leaseMarginMs(leaseMs));
      expect(isWorthRenewing(500 + leaseMs / 6 - 1, 500, leaseMs)).toBe(false);
      expect(isWorthRenewing(500 + leaseMs / 6 + 1, 500, leaseMs)).toBe(true);
    }
  });

  test("a failed renewal is repeated after a second, or a tenth of a short lease, unless that is too late", () => {
    expect(renewalRetryAt(10_000, 30_000, 29_000)).toBe(11_000);
    expect(renewalRetryAt(400, 1_000, 950)).toBe(500);
    expect(renewalRetryAt(900, 1_000, 950)).toBeUndefined();
    expect(renewalRetryAt(28_000, 30_000, 29_000)).toBeUndefined();
  });
});

describe("a lease that is renewed", () => {
  test("is held for as long as its jobs run", async () => {
    const world = new World();
    await world.add(1);
    const worker = await world.start(world.takes(10_000), { lease: 3_000 });
    await world.untilEmpty();
    expect(world.told("started").length).toBe(1);
    expect(world.told("settled").map((one) => one.verdict)).toEqual(["ack"]);
    const renewals = world.broker.of("renew");
    expect(renewals.map((one) => Math.round(one.at / 1_000))).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9]);
    await world.platform.run(worker.stop());
  });

  test("covers handlers that take longer: 8 jobs of 5 s with a lease of 1 s run once each", async () => {
    const world = new World({ roundTripMs: 5 });
    await world.add(8);
    const ran: string[] = [];
    const worker = await world.start(world.takes(5_000, ran), { lease: 1_000, prefetch: 4 });
    await world.untilEmpty();
    await world.platform.run(worker.stop());
    expect(ran.length).toBe(8);
    expect(worker.stats()[0]).toMatchObject({ acked: 8, lost: 0 });
    expect(worker.stats()[0]?.renewals).toBeGreaterThan(60);
  });

  test("counts from when its claim was sent, not from when the reply came", async () => {
    // The claim takes 200 ms to the broker and 400 ms back. Its lease of 1,000 ms starts when it arrives.
    const world = new World();
    await world.add(1);
    world.broker.fault = (asked) => {
      if (asked.claim !== undefined) return { delayMs: 10, replyMs: 150 };
      return asked.verb === "renew" ? "hangs" : undefined;
    };
    let lostAt = 0;
    const worker = await world.start(
      async (job) => {
        const reason = await abortOf(job);
        lostAt = world.platform.now();
        throw reason;
      },
      { lease: 1_000 },
    );
    await world.until(() => lostAt > 0);
    const claim = world.broker.claims.find((one) => one.answeredAt !== undefined);
    expect(lostAt - (claim?.at ?? 0)).toBe(950);
    world.broker.fault = () => undefined;
    await world.platform.run(worker.stop());
  });

  test("also counts from when its renewal was sent", async () => {
    const world = new World();
    await world.add(1);
    let renewals = 0;
    world.broker.fault = (asked) => {
      if (asked.verb !== "renew") return undefined;
      renewals += 1;
      return renewals === 1 ? { delayMs: 5, replyMs: 150 } : "hangs";
    };
    let lostAt = 0;
    const worker = await world.start(
      async (job) => {
        const reason = await abortOf(job);
        lostAt = world.platform.now();
        throw reason;
      },
      { lease: 1_000 },
    );
    await world.until(() => lostAt > 0);
    expect(lostAt - (world.broker.of("renew")[0]?.at ?? 0)).toBe(950);
    world.broker.fault = () => undefined;
    await world.platform.run(worker.stop());
  });

  test("is renewed with other requests, and then needs no request of its own", async () => {
    const world = new World();
    await world.add(400);
    let nth = 0;
    const worker = await world.start(
      async () => {
        nth += 1;
        await world.platform.sleep(nth === 1 ? 20_000 : 50);
      },
      { concurrency: 2, prefetch: 4, lease: 3_000 },
    );
    await world.until(() => world.told("finished").some((one) => one.ranMs > 10_000));
    expect(world.told("lost").length).toBe(0);
    expect(world.broker.count("renew")).toBe(0);
    expect(worker.stats()[0]?.renewals).toBeGreaterThan(6);
    await world.untilEmpty();
    await world.platform.run(worker.stop());
  });

  test("is not renewed by the request that settles its last job", async () => {
    const world = new World();
    await world.add(8);
    const worker = await world.start(world.takes(800), { prefetch: 1, lease: 3_000 });
    await world.untilEmpty();
    await world.platform.run(worker.stop());
    // The lease has a single job, and is old enough to be renewed when its verdict is sent.
    expect(world.broker.log.flatMap((asked) => asked.renew)).toEqual([]);
  });

  test("shares one timer with others, so many leases set few timers", async () => {
    const world = new World();
    await world.add(64);
    const worker = await world.start(world.takes(2_000), { concurrency: 64, prefetch: 1 });
    await world.until(() => world.told("started").length === 64);
    await world.platform.pass(500);
    // One timer per sleeping handler (64), and those for renewals, the loop and the next poll.
    expect(world.platform.timers).toBeLessThanOrEqual(64 + 3);
    await world.untilEmpty();
    await world.platform.run(worker.stop());
  });

  test("shares a request with others that are due together", async () => {
    const world = new World({ lacks: ["exchange"] });
    const worker = await world.start(world.takes(5_000), {
      concurrency: 4,
      prefetch: 1,
      lease: 3_000,
      claimAhead: false,
    });
    for (let i = 0; i < 4; i += 1) {
      await world.add(1);
      await world.platform.pass(0);
    }
    expect(new Set(world.told("started").map((one) => one.leaseId)).size).toBe(4);
    await world.until(() => world.broker.count("renew") > 0);
    expect(world.broker.of("renew")[0]?.renew.length).toBe(4);
    await world.untilEmpty();
    await world.platform.run(worker.stop());
  });
});

describe("a failed renewal", () => {
  test("is repeated after a second, and the job continues", async () => {
    const world = new World();
    await world.add(1);
    world.broker.fault = (asked) => (asked.verb === "renew" && asked.nth < 3 ? "lost" : undefined);
    const worker = await world.start(world.takes(20_000), { lease: 15_000 });
    await world.untilEmpty();
    expect(world.broker.of("renew").map((one) => one.at)).toEqual([
      5_000, 6_000, 7_000, 8_000, 13_000, 18_000,
    ]);
    expect(world.told("lost").length).toBe(0);
    expect(world.told("brokerError").map((one) => [one.verb, one.retryInMs])).toEqual(
      Array(3).fill(["renew", undefined]),
    );
    await world.platform.run(worker.stop());
  });

  test("that only lost its reply counts as successful", async () => {
    const world = new World();
    await world.add(1);
    world.broker.fault = (asked) => (asked.verb === "renew" && asked.nth % 2 === 0 ? "replyLost" : undefined);
    const worker = await world.start(world.takes(20_000), { lease: 3_000 });
    await world.untilEmpty();
    expect(world.told("started").length).toBe(1);
    await world.platform.run(worker.stop());
  });

  test("is also one whose adapter throws instead of rejecting", async () => {
    const world = new World();
    await world.add(1);
    world.broker.fault = (asked) => (asked.verb === "renew" && asked.nth === 0 ? "throws" : undefined);
    const worker = await world.start(world.takes(5_000), { lease: 3_000 });
    await world.untilEmpty();
    expect(world.told("started").length).toBe(1);
    expect(world.told("brokerError").length).toBe(1);
    await world.platform.run(worker.stop());
  });
});

describe("renewals and other events", () => {
  test("they continue during a stop until the last handler has ended", async () => {
    const world = new World();
    await world.add(1);
    const worker = await world.start(world.takes(9_000), { lease: 1_500 }, { grace: 20_000 });
    await world.platform.pass(100);
    await world.platform.run(worker.stop());
    expect(worker.stats()[0]).toMatchObject({ acked: 1, lost: 0 });
    expect(world.broker.of("renew").at(-1)?.at).toBeGreaterThan(8_000);
  });

  test("a renewal in flight is awaited before its lease is settled", async () => {
    for (const lacks of [[], ["exchange"]] as const) {
      const world = new World({ lacks });
      await world.add(1);
      world.broker.fault = (asked) => (asked.verb === "renew" ? { delayMs: 50, replyMs: 50 } : undefined);
      const worker = await world.start(world.takes(1_020), { lease: 3_000 });
      await world.untilEmpty();
      const renewal = world.broker.of("renew")[0];
      const settle = world.broker.log.find((asked) => asked.settle.length > 0);
      expect(renewal?.at).toBe(1_000);
      expect(settle?.at).toBe(renewal?.answeredAt as number);
      expect(settle?.at).toBe(1_100);
      await world.platform.run(worker.stop());
    }
  });

  test("if a renewal reports the lease as lost, its verdict is not sent", async () => {
    const world = new World({ lacks: ["exchange"] });
    await world.add(1);
    world.broker.fault = (asked) => (asked.verb === "renew" ? { delayMs: 50, replyMs: 50 } : undefined);
    const worker = await world.start(world.takes(1_020), { lease: 3_000, safetyPollMs: 1_000_000 });
    await world.platform.pass(500);
    await (await world.engineQueue()).abandon?.([world.told("claimed")[0]?.leaseId as string]);
    await world.platform.pass(1_000);
    expect(world.broker.log.flatMap((asked) => asked.settle)).toEqual([]);
    expect(world.told("lost").length).toBe(1);
    await world.platform.run(worker.stop());
  });

  test("waiting at the broker does not use up the lease of the jobs that a claim returns", async () => {
    const world = new World({ waits: true });
    const ran: string[] = [];
    const worker = await world.start(world.takes(10, ran), { lease: 3_000 });
    // Each job comes at another moment of the claim's wait.
    for (let i = 0; i < 16; i += 1) {
      await world.platform.pass([173, 1_501, 2_951, 7_003][i % 4] as number);
      await world.add(1);
    }
    await world.until(() => ran.length === 16);
    expect(world.told("lost").length).toBe(0);
    await world.platform.run(worker.stop());
  });
});
