/** The counts that drains keep in their note. */
import { expect, test } from "bun:test";
import { recentRows, sumsByQueue, withDrain } from "../../../src/worker/drain/recent_counts.ts";

const MINUTE = 60_000;
const counters = { started: 2, retried: 1, dead: 0, lost: 0, failedSteps: 0 };

test("counts add up, and none lasts the 15 minutes after which an alert fires", () => {
  let rows = [];
  for (let minute = 0; minute < 60; minute++)
    rows = withDrain(recentRows(rows, minute * MINUTE), [{ queue: "work", counters }], minute * MINUTE);
  const sumsAt = (minute) => sumsByQueue(recentRows(rows, minute * MINUTE)).get("work");
  expect(rows).toHaveLength(4);
  expect(sumsAt(59)).toEqual([24, 12, 0, 0, 0]);
  expect(sumsAt(68)).toEqual([6, 3, 0, 0, 0]);
  expect(sumsAt(69)).toBeUndefined();
});

test.each([[undefined], ["text"], [[null, 5, ["work"]]]])("a note with %j has no counts", (stored) => {
  expect(recentRows(stored, 0)).toEqual([]);
});
