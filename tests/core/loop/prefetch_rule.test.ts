import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import {
  AutoPrefetch,
  FULL_CLAIMS_TO_GROW,
  MAX_JOBS_PER_SLOT,
  MIN_AVERAGE_MS,
  TARGET_BATCH_MS,
} from "../../../src/loop/prefetch.ts";

/** One round of a worker: it claims as many jobs as the rule says, gets some of them, and runs them. */
const rounds = fc.array(
  fc.record({
    share: fc.double({ min: 0, max: 1, noNaN: true }),
    ms: fc.array(fc.double({ min: 0, max: 2_000, noNaN: true }), { maxLength: 16 }),
  }),
  { maxLength: 60 },
);

/** Plays rounds and calls back with each size. */
function play(
  played: readonly { share: number; ms: readonly number[] }[],
  each: (size: number, rule: AutoPrefetch, before: number) => void,
): AutoPrefetch {
  const rule = new AutoPrefetch();
  for (const { share, ms } of played) {
    const before = rule.current;
    const asked = rule.size();
    each(asked, rule, before);
    const got = Math.round(asked * share);
    rule.claimed(asked, got);
    for (const one of ms.slice(0, got)) rule.ran(one);
  }
  return rule;
}

function wanted(averageMs: number): number {
  return Math.min(
    MAX_JOBS_PER_SLOT,
    Math.max(1, Math.floor(TARGET_BATCH_MS / Math.max(averageMs, MIN_AVERAGE_MS))),
  );
}

describe("the 250 ms rule, for random jobs", () => {
  test("has the documented constants", () => {
    expect([TARGET_BATCH_MS, MAX_JOBS_PER_SLOT, FULL_CLAIMS_TO_GROW, MIN_AVERAGE_MS]).toEqual([
      250, 16, 2, 0.5,
    ]);
  });

  test("returns a whole number between 1 and the maximum", async () => {
    await fc.assert(
      fc.property(rounds, (played) => {
        play(played, (size) => {
          expect(Number.isInteger(size)).toBe(true);
          expect(size).toBeGreaterThanOrEqual(1);
          expect(size).toBeLessThanOrEqual(MAX_JOBS_PER_SLOT);
        });
      }),
    );
  });

  test("never plans more work than the target, except for a single job", async () => {
    await fc.assert(
      fc.property(rounds, (played) => {
        play(played, (size, { averageMs }) => {
          if (averageMs === undefined) return expect(size).toBe(1);
          expect(size === 1 || size * Math.max(averageMs, MIN_AVERAGE_MS) <= TARGET_BATCH_MS).toBe(true);
        });
      }),
    );
  });

  test("at most doubles the size", async () => {
    await fc.assert(
      fc.property(rounds, (played) => {
        play(played, (size, _, before) => expect(size).toBeLessThanOrEqual(2 * before));
      }),
    );
  });

  test("increases the size only after two full claims", async () => {
    await fc.assert(
      fc.property(rounds, (played) => {
        const rule = new AutoPrefetch();
        let full = 0;
        for (const { share, ms } of played) {
          const before = rule.current;
          const asked = rule.size();
          if (asked > before) {
            expect(full).toBeGreaterThanOrEqual(2);
            full = 0;
          }
          const got = Math.round(asked * share);
          full = got >= asked ? full + 1 : 0;
          rule.claimed(asked, got);
          for (const one of ms.slice(0, got)) rule.ran(one);
        }
      }),
    );
  });

  test("asks for as many jobs as a short claim returned, and for one after an empty claim", async () => {
    await fc.assert(
      fc.property(rounds, fc.integer({ min: 0, max: 15 }), (played, got) => {
        const rule = play(played, () => {});
        const asked = rule.size();
        if (got >= asked) return;
        rule.claimed(asked, got);
        expect(rule.size()).toBeLessThanOrEqual(Math.max(1, got));
      }),
    );
  });

  test("keeps the average among the measured times, and moves it by 0.3 of the difference for each job", async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.double({ min: 0, max: 1e6, noNaN: true }), { minLength: 1, maxLength: 50 }),
        (times) => {
          const rule = new AutoPrefetch();
          for (const ms of times) {
            const before = rule.averageMs;
            rule.ran(ms);
            expect(rule.averageMs).toBeCloseTo(before === undefined ? ms : before + 0.3 * (ms - before), 6);
          }
          expect(rule.averageMs).toBeGreaterThanOrEqual(Math.min(...times) - 1e-6);
          expect(rule.averageMs).toBeLessThanOrEqual(Math.max(...times) + 1e-6);
        },
      ),
    );
  });

  test("reaches the wanted size within ten claims on a full queue, and keeps it", async () => {
    await fc.assert(
      fc.property(fc.double({ min: 0, max: 1_000, noNaN: true }), (ms) => {
        const rule = new AutoPrefetch();
        const sizes: number[] = [];
        for (let i = 0; i < 20; i += 1) {
          const size = rule.size();
          sizes.push(size);
          rule.claimed(size, size);
          for (let job = 0; job < size; job += 1) rule.ran(ms);
        }
        expect(sizes.slice(10).every((size) => size === wanted(ms))).toBe(true);
      }),
    );
  });

  test("reduces the size at the next claim after a slower job", () => {
    const rule = new AutoPrefetch(1);
    for (let i = 0; i < 12; i += 1) rule.claimed(rule.size(), 16);
    expect(rule.size()).toBe(16);
    rule.ran(10_000);
    expect(rule.size()).toBe(1);
  });

  test("starts with the size that an earlier run measured", () => {
    const rule = new AutoPrefetch(100);
    expect([rule.averageMs, rule.size()]).toEqual([100, 1]);
    rule.claimed(1, 1);
    rule.claimed(1, 1);
    expect(rule.size()).toBe(2);
  });
});
