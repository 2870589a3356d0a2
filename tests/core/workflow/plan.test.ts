/** `plan` as a pure function, from a journal and a situation to commands. */
import { expect, test } from "bun:test";
import type { CallEntry, JournalEntry } from "../../../src/job/saved_run.ts";
import { Journal } from "../../../src/workflow/journal/journal.ts";
import { controlValue } from "../../../src/workflow/journal/signals.ts";
import { type FunctionState, type PlanSituation, plan } from "../../../src/workflow/plan.ts";

const at = 0;
const call = (kind: CallEntry["kind"], name: string, more: Partial<CallEntry> = {}): JournalEntry => ({
  type: "call",
  at,
  kind,
  name,
  ...more,
});
const start = (call: number): JournalEntry => ({ type: "start", at, call });
const end = (call: number): JournalEntry => ({ type: "end", at, call });
const HALT: JournalEntry = { type: "halt", at, reason: "failed", error: { name: "Error", message: "no" } };

type Given = Partial<Omit<PlanSituation, "fn" | "running"> & FunctionState> & { readonly running?: number[] };

/** Returns the commands at the time 100, as texts. */
function commands(entries: JournalEntry[], { running = [], ...given }: Given = {}): string[] {
  const journal = new Journal([{ type: "begin", at }, ...entries]);
  const before = JSON.stringify(journal.calls);
  const planned = plan(journal, {
    now: 100,
    signals: [],
    signalsAt: 100,
    hasTakenKept: true,
    deadlineMs: undefined,
    ...given,
    running: new Set(journal.calls.filter(({ number }) => running.includes(number))),
    fn: {
      blocked: undefined,
      halt: undefined,
      hasEnded: false,
      hasReturned: false,
      losers: new Map(),
      canUndo: ({ hasUndo }) => hasUndo === true,
      ...given,
    },
  });
  expect(JSON.stringify(journal.calls)).toBe(before);
  return planned.map((one) => {
    const detail =
      "call" in one ? one.call.label : "until" in one ? one.until : "halt" in one && one.halt.reason;
    return detail === false ? one.type : `${one.type} ${detail}`;
  });
}

test("steps start together, and one in its backoff waits", () => {
  const failed: JournalEntry = { type: "stop", at, call: 2, error: "no", until: 500 };
  const entries = [call("step", "a"), call("step", "a"), call("step", "b"), start(2), failed];
  expect(commands(entries)).toEqual(["start a", "start a #2"]);
  expect(commands(entries, { running: [0, 1] })).toEqual(["wait 500"]);
});

test("a run suspends until its first timer or its deadline, but not while a step runs", () => {
  const entries = [call("sleep", "long", { until: 900 }), call("signal", "go", { until: 300 })];
  expect(commands(entries)).toEqual(["suspend 300"]);
  expect(commands(entries, { deadlineMs: 200 })).toEqual(["suspend 200"]);
  expect(commands(entries, { deadlineMs: 100 })).toEqual(["halt deadline"]);
  expect(commands([...entries, call("step", "a"), start(2)], { running: [2] })).toEqual(["wait 300"]);
});

test("timers end in the order of their times, and only once the signals are known", () => {
  const entries = [call("signal", "go", { until: 90 }), call("sleep", "nap", { until: 50 })];
  expect(commands(entries, { signalsAt: 40 })).toEqual(["refresh"]);
  expect(commands(entries)).toEqual(["settle nap"]);
  const sleeps = [call("sleep", "late", { until: 90 }), call("sleep", "early", { until: 50 })];
  expect(commands(sleeps, { signalsAt: 40 })).toEqual(["settle early", "settle late"]);
});

test("a function that has returned waits for its steps, but not for its sleeps", () => {
  expect(commands([call("sleep", "nap", { until: 900 })], { hasEnded: true })).toEqual(["finish"]);
  expect(commands([call("step", "a")], { hasEnded: true })).toEqual(["start a"]);
});

test("a blocked or paused run starts no step, and can be cancelled", () => {
  const entries = [call("step", "a")];
  const paused: JournalEntry[] = [...entries, { type: "control", at, id: "~1", action: "pause" }];
  const signals = [["~2", controlValue({ action: "cancel" })] as const];
  expect(commands(entries, { blocked: "changed" })).toEqual(["block Infinity"]);
  expect(commands(paused)).toEqual(["suspend Infinity"]);
  expect(commands(paused, { blocked: "changed", signals })).toEqual(["control", "halt cancelled"]);
});

test("a halted run closes its calls, and then undoes its steps, the last to end first", () => {
  const steps = ["a", "b"].map((name) => call("step", name, { hasUndo: true }));
  const entries = [...steps, call("signal", "go"), end(1), end(0), HALT];
  const next = (...more: JournalEntry[]) => entries.push(...more) && commands(entries);
  expect(next()).toEqual(["close go"]);
  expect(next({ type: "close", at, call: 2 })).toEqual(["undo a"]);
  expect(commands(entries, { blocked: "changed" })).toEqual(["block Infinity"]);
  expect(next(call("undo", "a", { of: 0 }))).toEqual(["start undo a"]);
  expect(next(end(3))).toEqual(["undo b"]);
  expect(next(call("undo", "b", { of: 1 }), end(4))).toEqual(["finish"]);
});
