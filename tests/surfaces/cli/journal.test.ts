/** Tests how a run's journal is drawn. */
import { expect, test } from "bun:test";
import { journalLines } from "../../../runtimes/cli/output/journal.ts";
import { measuredDuration } from "../../../src/util/duration_text.ts";
import type { CallDetails, RunDetails } from "../../../src/workflow/journal/details.ts";

const DAY = 86_400_000;
const lines = (run: Omit<RunDetails, "status">, now = 0) => journalLines({ status: "running", ...run }, now);
const step = (name: string, at: number, endedAt?: number, more: Partial<CallDetails> = {}): CallDetails => ({
  ...{ name, kind: "step", state: endedAt === undefined ? "open" : "done", at, endedAt },
  ...{ history: [{ at, endedAt }], ...more },
});

test("parallel steps overlap, and a wait of three days does not flatten them", () => {
  const later = 3 * DAY + 400;
  const history = [
    { at: later, endedAt: later + 100, error: "no van" },
    { at: later + 200, endedAt: later + 250, isInterrupted: true as const },
    { at: later + 300, endedAt: later + 400, error: "no van" },
  ];
  const stack = `Error: no van
    at ship (/app/worker.ts:3:9)
    at a (/app/node_modules/eddy/dist/src/workflow/step.js:1:1)
    at b (/app/node_modules/eddy/dist/src/workflow/step.js:2:1)`;
  const error = { name: "Error", message: "no van" };
  const calls: CallDetails[] = [
    step("charge", 0, 400, { value: { id: 7 } }),
    step("token", 100, 300, { isHidden: true }),
    { name: "paid", kind: "signal", state: "done", at: 400, endedAt: later, value: true },
    step("ship", later, later + 400, { state: "failed", history, error, stack }),
    step("undo charge", later + 400, later + 500, { kind: "undo" }),
  ];
  const log = [
    { at: later + 50, level: "warn" as const, text: "slow", step: "ship" },
    { at: 400, level: "info" as const, text: "charged" },
  ];
  expect(lines({ calls, log, events: [{ at: DAY, type: "paused" }] }).join("\n")).toMatchInlineSnapshot(`
    "1970-01-01 UTC
    00:00:00.000   400ms  ██████                    step charge done: {"id":7}
    00:00:00.100   200ms   ███                      step token done: hidden
    00:00:00.400                •                   info: charged
    00:00:00.400      3d        ┄┄┄┄┄┄┄┄┄┄┄         signal paid done: true
    1970-01-02 UTC
    00:00:00.000                     •              run paused
    1970-01-04 UTC
    00:00:00.400   400ms                   █──███   step ship failed: no van
                                                      Error: no van
                                                          at ship (/app/worker.ts:3:9)
                                                          … 2 frames in Eddy
    00:00:00.400   100ms                   █          attempt 1 failed: no van
    00:00:00.450                            •         warn: slow
    00:00:00.600    50ms                      █       attempt interrupted
    00:00:00.700   100ms                       ██     attempt 2 failed: no van
    00:00:00.800   100ms                         █  undo charge done"
  `);
});

test("open calls last until now, and say what they do", () => {
  const calls: CallDetails[] = [
    step("pack", 0),
    step("mail", 0, undefined, { until: 5_000, history: [{ at: 0, endedAt: 500, error: "busy" }] }),
    { name: "rest", kind: "sleep", state: "open", at: 0, until: DAY },
    { name: "ask", kind: "child", state: "open", at: 0, child: { queue: "asks", id: "7" } },
    { name: "stop", kind: "signal", state: "closed", at: 0 },
  ];
  expect(lines({ calls }, 2_000).join("\n")).toMatchInlineSnapshot(`
    "1970-01-01 UTC
    00:00:00.000      2s  ████████████████████████  step pack running
    00:00:00.000      2s  ██████──────────────────  step mail retrying until 1970-01-01T00:00:05.000Z
    00:00:00.000      2s  ────────────────────────  sleep rest sleeping until 1970-01-02T00:00:00.000Z
    00:00:00.000      2s  ████████████████████████  child ask (job 7 of asks) waiting
    00:00:00.000          •                         signal stop closed"
  `);
});

test("a journal without calls has no lines, and one of 25,000 calls has all", () => {
  expect(lines({})).toEqual([]);
  const calls = Array.from({ length: 25_000 }, (_, n) => step(`s${n}`, n * 3, n * 3 + 2));
  expect(lines({ calls })).toHaveLength(25_001);
});

test("durations have up to two units", () => {
  const shown = [0, 999, 2_590, 60_000, 5_400_000, 3 * DAY + 400].map(measuredDuration);
  expect(shown).toEqual(["0ms", "999ms", "2.5s", "1m", "1h30m", "3d"]);
});
