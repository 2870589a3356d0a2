import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { type PerLevel, shareOut } from "../../../adapters/kit/levels.ts";
import { shareWithin, type WaitingBytes } from "../../../adapters/sqlite/delivery/claim.ts";

const NEVER: PerLevel<number> = [0, 0, 0];

test("one level alone is taken in full, and nobody is passed over", () => {
  expect(shareOut(16, [20, 0, 0], [0, 3, 5])).toEqual({ take: [16, 0, 0], passed: NEVER });
  expect(shareOut(16, [0, 5, 0], [0, 3, 5])).toEqual({ take: [0, 5, 0], passed: NEVER });
  expect(shareOut(16, [0, 0, 7], NEVER)).toEqual({ take: [0, 0, 7], passed: NEVER });
});

test("with nothing there the counts stay", () => {
  expect(shareOut(16, [0, 0, 0], [0, 3, 5])).toEqual({
    take: [0, 0, 0],
    passed: [0, 3, 5],
  });
});

test("a waiting level provides the eighth job, counted over several claims", () => {
  const first = shareOut(5, [99, 0, 99], NEVER);
  expect(first).toEqual({ take: [5, 0, 0], passed: [0, 0, 5] });
  const second = shareOut(5, [99, 0, 99], first.passed);
  expect(second).toEqual({ take: [4, 0, 1], passed: [0, 0, 2] });
});

test("if normal and low wait, normal has its turn first, and low right after", () => {
  expect(shareOut(9, [99, 99, 99], NEVER).take).toEqual([7, 1, 1]);
  expect(shareOut(8, [99, 99, 99], NEVER)).toEqual({ take: [7, 1, 0], passed: [0, 0, 8] });
});

test("no waiting level is skipped more often than the rule allows, and no claim is smaller than necessary", async () => {
  const count = fc.nat({ max: 30 });
  await fc.assert(
    fc.property(
      fc.array(fc.record({ max: fc.integer({ min: 1, max: 20 }), add: fc.tuple(count, count, count) })),
      (claims) => {
        const there: [number, number, number] = [0, 0, 0];
        let passed: Readonly<PerLevel<number>> = NEVER;
        for (const { max, add } of claims) {
          add.forEach((more, level) => {
            there[level] = (there[level] ?? 0) + more;
          });
          const total = there[0] + there[1] + there[2];
          const share = shareOut(max, there, passed);
          share.take.forEach((taken, level) => {
            expect(taken).toBeLessThanOrEqual(there[level] ?? 0);
            there[level] = (there[level] ?? 0) - taken;
          });
          expect(share.take[0] + share.take[1] + share.take[2]).toBe(Math.min(max, total));
          passed = share.passed;
          if (there[1] > 0) expect(passed[1]).toBeLessThanOrEqual(7);
          if (there[2] > 0) expect(passed[2]).toBeLessThanOrEqual(8);
        }
      },
    ),
  );
});

test("a limit in bytes cuts the claim after its first jobs, but never to nothing", async () => {
  const level = fc.array(fc.integer({ min: 0, max: 9 }), { maxLength: 20 });
  const passed = fc.tuple(fc.constant(0), fc.nat({ max: 9 }), fc.nat({ max: 9 }));
  const property = fc.property(
    fc.integer({ min: 1, max: 30 }),
    fc.nat({ max: 60 }),
    fc.tuple(level, level, level),
    passed,
    (max, mostBytes, waiting: WaitingBytes, before) => {
      const shareOf = (count: number) =>
        shareOut(count, [waiting[0].length, waiting[1].length, waiting[2].length], before);
      const bytes = (count: number) =>
        waiting.flatMap((one, n) => one.slice(0, shareOf(count).take[n])).reduce((sum, one) => sum + one, 0);
      let longest = max;
      while (longest > 1 && bytes(longest) > mostBytes) longest -= 1;
      expect(shareWithin(max, mostBytes, waiting, before)).toEqual(shareOf(longest));
    },
  );
  await fc.assert(property);
});
