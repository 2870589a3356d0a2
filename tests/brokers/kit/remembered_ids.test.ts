/** Tests how ended leases are remembered. */
import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { RememberedIds } from "../../../adapters/kit/remembered_ids.ts";
import { NumberedIds } from "../../../src/util/numbered_ids.ts";

const KEEP_MS = 1_000;
const COMMON = "as most";

/** Ids with counters, some of which begin like others, and ids without. */
const id = fc
  .oneof(
    {
      weight: 4,
      arbitrary: fc.tuple(
        fc.constantFrom("a", "b.c", "b"),
        fc.oneof(fc.nat({ max: 4 }), fc.nat({ max: 4_000 })),
      ),
    },
    {
      weight: 1,
      arbitrary: fc.constantFrom("a.", "a", ".1", "a.01", "a.A", "a.zzzzzzzzzz", "a.-1", "b.c.", "plain"),
    },
  )
  .map((made) => (typeof made === "string" ? made : `${made[0]}.${made[1].toString(36)}`));

const step = fc.record({
  id,
  end: fc.option(fc.constantFrom(COMMON, "all", "some"), { nil: undefined }),
  passMs: fc.oneof(fc.constant(0), fc.nat({ max: 200 }), fc.nat({ max: 2 * KEEP_MS })),
});

test("an ended lease is remembered with its result, for at least the given time", async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 150 }), (steps) => {
      const ended = new RememberedIds<string>(KEEP_MS, COMMON);
      const said = new Map<string, { readonly end: string; readonly at: number }>();
      let now = 0;
      for (const { id, end, passMs } of steps) {
        now += passMs;
        if (end !== undefined) {
          ended.set(id, end, now);
          said.set(id, { end, at: now });
        }
        if (!said.has(id)) expect(ended.get(id, now)).toBeUndefined();
        for (const [one, known] of said) {
          const told = ended.get(one, now);
          // After its time it may be forgotten, but never reported wrongly.
          if (told !== undefined || now - known.at < KEEP_MS) expect(told).toBe(known.end);
        }
      }
    }),
  );
});

test("the last result counts, even if an earlier one would be kept longer", () => {
  const ended = new RememberedIds<string>(KEEP_MS, COMMON);
  ended.set("a.1", "all", 0);
  ended.set("a.1", COMMON, 0);
  for (const now of [KEEP_MS + 1, 2 * KEEP_MS - 1, 3 * KEEP_MS]) {
    ended.set("a.2", COMMON, now);
    expect(ended.get("a.1", now)).not.toBe("all");
  }
});

test("memory does not grow with the number of short jobs", () => {
  const ended = new RememberedIds<string>(KEEP_MS, COMMON);
  const ids = new NumberedIds("worker");
  const before = process.memoryUsage().heapUsed;
  for (let n = 0; n < 300_000; n++) ended.set(ids.next(), COMMON, 0);
  Bun.gc(true);
  // A map with their entries would take thirty megabytes.
  expect(process.memoryUsage().heapUsed - before).toBeLessThan(3_000_000);
});
