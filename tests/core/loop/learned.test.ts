/** Tests the figures that a drain stores for the next one. */
import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { fromMemo, toMemo } from "../../../src/loop/budget/memo.ts";
import { define, drained } from "../../support/draining.ts";
import { noStrayRejections, World } from "../../support/world.ts";

noStrayRejections();

describe("the queue's memo", () => {
  test("keeps the measured figures to a thousandth, and fits the size limit", async () => {
    await fc.assert(
      fc.property(
        fc.record({
          averageMs: fc.double({ min: 0, max: 1e9, noNaN: true }),
          prefetch: fc.integer({ min: 1, max: 100_000 }),
          requestsPerJob: fc.double({ min: 0, max: 1e6, noNaN: true }),
        }),
        (learned) => {
          const memo = toMemo(learned);
          expect(memo).toMatch(/^[\x20-\x7e]{1,256}$/);
          const back = fromMemo(memo);
          expect(back?.prefetch).toBe(learned.prefetch);
          expect(Math.abs((back?.averageMs ?? -1) - learned.averageMs)).toBeLessThan(0.001);
          expect(Math.abs((back?.requestsPerJob ?? -1) - learned.requestsPerJob)).toBeLessThan(0.001);
        },
      ),
    );
  });

  test("says if requests are per call, and otherwise keeps the form of 0.10.0", () => {
    const peak = { ms: 160, requests: 8, jobs: 10 };
    const memo = { averageMs: 4, prefetch: 1, requestsPerJob: 0.2, peak };
    const ofRelease = "1 averageMs=4.000 prefetch=1 requestsPerJob=0.200 peak=160,8.00,10";
    expect(fromMemo(ofRelease)).toEqual(memo);
    expect(toMemo(memo)).toBe(ofRelease);
    const text = toMemo({ ...memo, jobsPerCall: 40 });
    expect(text).toBe(`${ofRelease} jobsPerCall=40`);
    expect(fromMemo(text)).toEqual({ ...memo, jobsPerCall: 40 });
  });

  test("of another program or a later version is ignored", () => {
    const others = [
      undefined,
      "",
      "hello",
      "2 averageMs=1 prefetch=1 requestsPerJob=1",
      "1 averageMs=-1 prefetch=1 requestsPerJob=1",
      "1 averageMs=1 prefetch=0 requestsPerJob=1",
      "1 averageMs=1e400 prefetch=1 requestsPerJob=1",
    ];
    for (const memo of others) expect(fromMemo(memo)).toBeUndefined();
  });
});

describe("a run with the figures of the last one", () => {
  const asked = (world: World) => world.told("claimed").map((event) => event.asked);
  const withFetch = () => new World({ simulated: { fetch: async () => new Response("ok") } });
  const fetching = define(async (job) => {
    await job.fetch("https://receiver.example/");
  });

  test("sizes its first claim, and needs no more requests than the run before", async () => {
    const world = withFetch();
    await world.add(200);
    const first = await drained(world, fetching, { budget: { maxRequests: 50 } });
    expect(asked(world)[0]).toBe(1);
    const claimsOfFirst = asked(world).length;
    const second = await drained(world, fetching, { budget: { maxRequests: 50 } });
    expect(asked(world)[claimsOfFirst]).toBe(16);
    expect(second.jobs).toBeGreaterThan(first.jobs);
    // 50 requests: one to open, four exchanges at most, one to settle, and the reserve.
    expect(second.jobs).toBeGreaterThanOrEqual(42);
    expect(second.acked).toBe(second.jobs);
    expect(asked(world).length - claimsOfFirst).toBeLessThan(claimsOfFirst);
  });

  test("runs 500 jobs of one request each, with 50 requests per run, within 15 % of the fewest possible runs", async () => {
    const world = withFetch();
    await world.add(500);
    let runs = 0;
    let jobs = 0;
    for (let left: number | null = 500; left !== 0; runs += 1) {
      const report = await drained(world, fetching, { budget: { maxRequests: 50 } });
      expect(report.released + report.retried + report.lost).toBe(0);
      jobs += report.jobs;
      left = 500 - jobs;
      expect(runs).toBeLessThan(20);
    }
    expect(runs).toBeLessThanOrEqual(Math.floor(1.15 * Math.ceil(500 / (50 - 3))));
  });

  test("a long-lived worker starts with claims of one job, as the rule says", async () => {
    const world = withFetch();
    await world.add(100);
    await drained(world, fetching, { budget: { maxJobs: 60 } });
    const before = asked(world).length;
    const worker = await world.start(async () => {});
    await world.platform.pass(1_000);
    expect(asked(world)[before]).toBe(1);
    await world.platform.run(worker.stop());
  });
});
