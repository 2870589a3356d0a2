import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import {
  type BudgetLimits,
  jobsCovered,
  jobsThatFit,
  requestTimeMs,
  reservedMs,
  type Spending,
} from "../../../src/loop/budget/planning.ts";
import { noStrayRejections } from "../../support/world.ts";

noStrayRejections();

describe("a drain's budget", () => {
  const none: BudgetLimits = {
    maxMs: Number.POSITIVE_INFINITY,
    maxRequests: Number.POSITIVE_INFINITY,
    maxJobs: Number.POSITIVE_INFINITY,
  };
  const fresh: Spending = {
    elapsedMs: 0,
    requests: 0,
    jobs: 0,
    heldJobs: 0,
    heldOfQueue: 0,
    slots: 2,
    averageMs: undefined,
    roundTripMs: 0,
    requestsPerJob: undefined,
    earlier: undefined,
    claimCosts: 1,
  };
  const nothingKept = { ms: 0, requests: 0 };

  test("without limits, a claim asks for all the jobs that it wants", () => {
    expect(jobsThatFit(16, none, nothingKept, fresh)).toBe(16);
  });

  test("an unknown queue claims one job per slot", () => {
    expect(jobsThatFit(16, { ...none, maxMs: 1_000 }, nothingKept, fresh)).toBe(2);
    const room = (heldJobs: number, heldOfQueue: number, limits: Partial<BudgetLimits>) =>
      jobsThatFit(16, { ...none, ...limits }, nothingKept, { ...fresh, heldJobs, heldOfQueue });
    for (const limits of [{ maxMs: 1_000 }, { maxRequests: 10 }]) {
      const full = "maxMs" in limits ? "time" : "requests";
      expect([room(0, 0, limits), room(1, 1, limits), room(2, 2, limits)]).toEqual([2, 1, full]);
      // Jobs that other queues hold do not use its slots,
      expect([room(5, 0, limits), room(5, 1, limits)]).toEqual([2, 1]);
    }
    // but each may need a request.
    expect([room(8, 0, { maxRequests: 10 }), room(9, 0, { maxRequests: 10 })]).toEqual([1, "requests"]);
  });

  test("a known queue claims as many jobs as fit, less those it holds", () => {
    const known = { ...fresh, averageMs: 100, roundTripMs: 50, requestsPerJob: 2 };
    expect(jobsThatFit(99, { ...none, maxMs: 1_000 }, nothingKept, known)).toBe(19);
    expect(jobsThatFit(99, { ...none, maxMs: 1_000 }, nothingKept, { ...known, heldJobs: 5 })).toBe(19);
    const holding = { ...known, heldJobs: 5, heldOfQueue: 5 };
    expect(jobsThatFit(99, { ...none, maxMs: 1_000 }, nothingKept, holding)).toBe(14);
    expect(jobsThatFit(99, { ...none, maxRequests: 21 }, nothingKept, known)).toBe(10);
    expect(jobsThatFit(99, { ...none, maxJobs: 3 }, nothingKept, known)).toBe(3);
  });

  test("if no job fits, the budget says which limit is used up", () => {
    const spent = { ...fresh, elapsedMs: 960, requests: 10, jobs: 5, averageMs: 100, requestsPerJob: 2 };
    expect(jobsThatFit(9, { ...none, maxMs: 1_000 }, nothingKept, spent)).toBe("time");
    expect(jobsThatFit(9, { ...none, maxRequests: 12 }, nothingKept, spent)).toBe("requests");
    expect(jobsThatFit(9, { ...none, maxJobs: 5 }, nothingKept, spent)).toBe("jobs");
  });

  test("figures of an earlier run size the claims, but never keep a queue from starting", () => {
    const earlier = { averageMs: 8_000, requestsPerJob: 90 };
    const limits = { ...none, maxMs: 3_000, maxRequests: 50 };
    const told = { ...fresh, earlier };
    expect(jobsThatFit(9, { ...none, maxMs: 20_000 }, nothingKept, told)).toBe(5);
    expect(jobsThatFit(9, { ...none, maxRequests: 200 }, nothingKept, told)).toBe(2);
    // The queue's first claim, while another queue's jobs are running.
    const beside = { ...told, jobs: 7, heldJobs: 2 };
    expect(jobsThatFit(9, limits, nothingKept, beside)).toBe(1);
    expect(jobsThatFit(9, limits, nothingKept, { ...beside, heldOfQueue: 1 })).toBe("time");
    expect(jobsThatFit(9, limits, nothingKept, { ...beside, requests: 49 })).toBe("requests");
    // Only figures of this run count.
    const measured = { ...told, jobs: 1, averageMs: 50, requestsPerJob: 1 };
    expect(jobsThatFit(99, limits, nothingKept, measured)).toBe(49);
  });

  test("never allows more than the caller wants or a limit permits", async () => {
    await fc.assert(
      fc.property(
        fc.record({
          wanted: fc.integer({ min: 1, max: 1_000 }),
          maxMs: fc.integer({ min: 1, max: 100_000 }),
          maxRequests: fc.integer({ min: 1, max: 1_000 }),
          maxJobs: fc.integer({ min: 1, max: 1_000 }),
          elapsedMs: fc.integer({ min: 0, max: 120_000 }),
          requests: fc.integer({ min: 0, max: 1_200 }),
          jobs: fc.integer({ min: 0, max: 1_200 }),
          heldJobs: fc.integer({ min: 0, max: 50 }),
          averageMs: fc.option(fc.double({ min: 0, max: 1_000, noNaN: true }), { nil: undefined }),
          requestsPerJob: fc.option(fc.double({ min: 0, max: 20, noNaN: true }), { nil: undefined }),
          requestMs: fc.integer({ min: 0, max: 5_000 }),
        }),
        ({ wanted, maxMs, maxRequests, maxJobs, requestMs, ...spending }) => {
          const limits = { maxMs, maxRequests, maxJobs };
          const reserve = { ms: reservedMs(maxMs, requestMs), requests: 4 };
          expect(reserve.ms).toBeLessThanOrEqual(maxMs / 2);
          const spent = { ...fresh, ...spending };
          const jobs = jobsThatFit(wanted, limits, reserve, spent);
          if (typeof jobs === "string") return;
          expect(jobs).toBeGreaterThanOrEqual(1);
          expect(jobs).toBeLessThanOrEqual(wanted);
          expect(spent.jobs + jobs).toBeLessThanOrEqual(maxJobs);
          expect(spent.elapsedMs).toBeLessThanOrEqual(maxMs - reserve.ms);
          expect(spent.requests + 1 + reserve.requests).toBeLessThanOrEqual(maxRequests);
          const each = spent.requestsPerJob ?? 1;
          expect(spent.requests + 1 + reserve.requests + each * (spent.heldJobs + jobs)).toBeLessThanOrEqual(
            maxRequests + 1e-6 + (spent.requestsPerJob === undefined ? spent.heldJobs : 0),
          );
        },
      ),
      { numRuns: 500 },
    );
  });

  test("the reserve for the last verdicts grows with the budget and the link, up to a limit", () => {
    expect(reservedMs(10_000, 0)).toBe(1_000);
    expect(reservedMs(100_000, 0)).toBe(2_000);
    expect(reservedMs(1_000, 100)).toBe(300);
    expect(reservedMs(1_000, 9_000)).toBe(500);
    expect(reservedMs(none.maxMs, 100)).toBe(0);
  });

  test("a planned request takes as long as the last ones, and the first as long as opening", () => {
    expect(requestTimeMs(undefined, 80, true)).toBe(80);
    expect(requestTimeMs(undefined, 80, false)).toBe(20);
    expect(requestTimeMs(30, 80, true)).toBe(30);
    expect(requestTimeMs(130, 80, false)).toBe(130);
    expect(requestTimeMs(0, 80, true)).toBe(5);
    expect(requestTimeMs(undefined, 0, true)).toBe(5);
  });

  test("a call gets as many jobs as the rest covers, the first of them at the highest cost", () => {
    const covered = [4, 5, 6, 7, 25].map((left) => jobsCovered(left, { first: 5, further: 2 }));
    expect(covered).toEqual([0, 1, 1, 2, 11]);
    expect(jobsCovered(0, { first: 0, further: 0 })).toBe(Number.POSITIVE_INFINITY);
  });
});
