/** The rows, labels and stacks of a run's page. */
import { expect, test } from "bun:test";
import { failingCall, marksOf, rowsOf } from "../../../src/http/dashboard/page/journal_rows.ts";
import { foldStack } from "../../../src/http/dashboard/page/stack.ts";
import { timeAxis } from "../../../src/util/time_axis.ts";
import type { CallDetails } from "../../../src/workflow/journal/details.ts";

const DAY = 86_400_000;
const step = (name: string, more: Partial<CallDetails>): CallDetails => ({
  name,
  kind: "step",
  state: "done",
  at: 0,
  ...more,
});

test("a step has its attempts and log lines, and other lines and events lie between the calls", () => {
  const history = [
    { at: 10, endedAt: 20, error: "busy" },
    { at: 30, endedAt: 31, isInterrupted: true as const },
    { at: 50 },
  ];
  const own = { at: 15, level: "warn", text: "slow", step: "ship" } as const;
  const rows = rowsOf(
    {
      status: "running",
      calls: [step("pack", { endedAt: 4 }), step("ship", { at: 10, state: "open", history })],
      log: [
        { at: 5, level: "info", text: "packed" },
        own,
        { at: 16, level: "info", text: "lost", step: "gone" },
      ],
      events: [{ at: 40, type: "resumed" }],
    },
    99,
  );
  expect(rows.map(({ name }) => name)).toEqual(["pack", "packed", "ship", "lost", "resumed"]);
  expect(rows[2]).toMatchObject({
    to: 99,
    log: [own],
    attempts: [{ state: "failed" }, { state: "interrupted" }, { state: "running", from: 50, to: 99 }],
  });
});

test("no bar ends before its start if the browser's clock is behind", () => {
  const calls = [step("ship", { at: 10, state: "open", history: [{ at: 12 }] })];
  expect(rowsOf({ status: "running", calls }, 5)).toMatchObject([{ to: 10, attempts: [{ to: 12 }] }]);
});

test("a failure that the run has caught is not named as its cause", () => {
  const calls = [step("caught", { state: "failed" }), step("ship", { state: "failed" })];
  expect(failingCall({ status: "failed", calls }, "ship")?.name).toBe("ship");
  expect(failingCall({ status: "failed", calls }, undefined)).toBeUndefined();
  expect(failingCall({ status: "done", calls }, undefined)).toBeUndefined();
});

test("the labels of the axis count anew after a long wait", () => {
  const whole = { from: 0, to: 3 * DAY + 1_000 };
  const axis = timeAxis(
    [
      { from: 0, to: 1_500 },
      { from: 3 * DAY, to: whole.to },
    ],
    [],
  );
  expect(marksOf(axis, whole).map(({ ms }) => ms)).toEqual([3 * DAY - 1_500, 500, 1_000, 1_500, 500, 1_000]);
  expect(marksOf(timeAxis([], []), { from: 5, to: 5 })).toEqual([]);
});

test("among many waits, the longest has a label", () => {
  const work = Array.from({ length: 40 }, (_, i) => i * 5_000 + (i > 20 ? DAY : 0)).map((at) => ({
    from: at,
    to: at + 5,
  }));
  const labelled = marksOf(timeAxis(work, []), { from: 0, to: work[39]!.to }).filter(
    ({ hasRoom }) => hasRoom,
  );
  expect(labelled[0]?.ms).toBeGreaterThan(DAY);
  expect(labelled.length).toBeLessThan(16);
});

test("a stack loses the frames of Eddy and of the runtime, and keeps the user's", () => {
  const kept = [
    "Error: no file /app/node_modules/eddy/x",
    "    at charge (/app/src/workflow/run.ts:3:9)",
    "    at /home/eddy/shop/src/worker.ts:1:1",
    "    at send (/app/node_modules/eddy-mail/dist/index.js:1:1)",
    "    at native (/app/src/native.ts:1:1)",
    "    at <anonymous> (index.js:40:2)",
  ];
  const folded = [
    "    at #attempt (file:///app/node_modules/.pnpm/eddy@1.0.0/node_modules/eddy/dist/src/workflow/attempts.js:1:1)",
    "    at run (C:\\app\\node_modules\\eddy\\dist\\src\\worker\\worker.js:1:1)",
    "    at run (/code/eddy/src/worker/worker.ts:1:1)",
    "    at process.processTicksAndRejections (node:internal/process/task_queues:105:5)",
    "    at processTicksAndRejections (native:7:39)",
    "    at new Promise (<anonymous>)",
  ];
  const stack = kept.flatMap((line, i) => [line, folded[i]]).join("\n");
  expect(foldStack(stack)).toEqual({ text: kept.join("\n"), folded: folded.length });
});
