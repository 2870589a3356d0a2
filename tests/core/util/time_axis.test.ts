import { expect, test } from "bun:test";
import { timeAxis } from "../../../src/util/time_axis.ts";

const DAY = 86_400_000;
const span = (from: number, to: number) => ({ from, to });

test("work is drawn to scale, and parallel work counts once", () => {
  const { place, cuts } = timeAxis([span(0, 100), span(50, 400)], [span(0, 400)]);
  expect([-1, 0, 100, 200, 400, 999].map(place)).toEqual([0, 0, 0.25, 0.5, 1, 1]);
  expect(cuts).toEqual([]);
});

test("a wait of three days is as wide as the longest work", () => {
  const wait = span(200, 3 * DAY);
  const { place, cuts } = timeAxis([span(0, 200), span(3 * DAY, 3 * DAY + 200)], [wait]);
  expect([200, 3 * DAY].map(place)).toEqual([1 / 3, 2 / 3]);
  expect(cuts).toEqual([wait]);
});

test("no step is drawn longer than a wait or a step that took longer", () => {
  const work = [span(0, 155), span(807, 820), span(DAY, DAY + 40)];
  const all = [...work, span(155, 807), span(820, DAY)];
  const { place } = timeAxis(work, all);
  const width = ({ from, to }: { from: number; to: number }) => place(to) - place(from);
  for (const step of work)
    for (const other of all.filter(({ from, to }) => to - from > step.to - step.from))
      expect(width(other)).toBeGreaterThanOrEqual(width(step) - 1e-9);
});

test("many waits together take half of the width", () => {
  const work = Array.from({ length: 51 }, (_, day) => span(day * DAY, day * DAY + 100));
  expect(timeAxis(work, []).place(100)).toBeCloseTo(0.5 / 51);
});

test("waits without work keep their order, and an axis without length has one place", () => {
  expect([0, 1000, DAY].map(timeAxis([], [span(0, 1000), span(0, DAY)]).place)).toEqual([0, 0.5, 1]);
  expect(timeAxis([], []).place(5)).toBe(0);
  expect(timeAxis([span(5, 5)], []).place(5)).toBe(0);
});
