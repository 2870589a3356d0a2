// needs: nothing
/** The judge names the promise that a history breaks, and accepts the history once that is put right. */
import { expect, test } from "bun:test";
import { judge } from "./judge.ts";
import { HOUR_MS } from "./plan.ts";

const call = (verb, begin, end, answer) => ({ verb, id: "a", caller: 0, begin, end, answer });
const add = (n, begin, end, answer = "accepted") => ({
  ...call("enqueue", begin, end, answer),
  job: { n, delayMs: HOUR_MS },
});
const find = (begin, n, state = "delayed") => call("find", begin, begin + 1, n && { n, state });
const ran = (n, begin, outcome = "done") => ({ n, begin, end: begin + 1, outcome });
const waits = (n) => ({ n, state: "delayed" });
const history = (kind, steps, left = [], attempts = []) => ({
  kind,
  calls: steps.filter(({ listed }) => !listed),
  actions: steps.filter(({ listed }) => listed),
  left,
  attempts,
});

const cancel = call("cancel", 3, 8, "delayed");
const dies = [ran(1, 3, "dead")];
const dead = { n: 1, state: "dead" };

const north = (one) => ({ ...one, customer: "north", isFor: true });
const south = (one) => ({ ...one, customer: "south", isFor: true });

const listed = (n, state, begin = 5) => ({ id: "a", n, state, ref: `ref-${n}`, begin, end: begin + 1 });
/** The operator's action, from tick 20 to 21. */
const click = (verb, job, answer = {}) => ({
  ...{ route: "jobs", verb, listed: [job], begin: 20, end: 21 },
  ...{ count: 1, stale: [], refused: [], errors: [], ...answer },
});
const stale = { count: 0, stale: ["ref-1"] };
const ofRuns = { route: "runs" };
const [first, firstDead] = [listed(1, "delayed"), listed(1, "dead")];
/** A job without a delay. */
const due = (n, begin, ending?) => ({ ...add(n, begin, begin + 1), job: { n, delayMs: 0, ending } });
const twins = [due(1, 1), due(2, 7)];
const bothDie = [...dies, ran(2, 9, "dead")];
const secondDead = { n: 2, state: "dead" };
const byKey = (verb, customer, changed) => ({ ...call(verb, 20, 21, { changed }), customer });
const replaced = [due(1, 1, "sleeps"), call("delete", 7, 8, true), due(2, 9, "sleeps")];
const bothSleep = [ran(1, 3, "sleeps"), ran(2, 11, "sleeps")];

test.each([
  [
    "21: an accepted job runs",
    history("reused", [...twins, click("delete", firstDead)], [], bothDie),
    history("reused", [...twins, click("delete", firstDead)], [secondDead], bothDie),
  ],
  [
    "21: an accepted job runs",
    history("runs", [...replaced, click("cancel", first, ofRuns)], [], bothSleep),
    history("runs", [...replaced, click("cancel", first, { ...ofRuns, ...stale })], [waits(2)], bothSleep),
  ],
  [
    "27: a job starts early or again",
    history("reused", [...twins, click("redrive", firstDead)], [], [...bothDie, ran(1, 22), ran(2, 24)]),
    history("reused", [...twins, click("redrive", firstDead)], [secondDead], [...bothDie, ran(1, 22)]),
  ],
  [
    "27: a job starts early or again",
    history("plain", [north(add(1, 1, 5)), south(call("runNow", 3, 6, "delayed"))], [], [ran(1, 7)]),
    history("plain", [north(add(1, 1, 5)), north(call("runNow", 3, 6, "delayed"))], [], [ran(1, 7)]),
  ],
  [
    "27: a job that has moved on",
    history("plain", [due(1, 1), click("delete", listed(1, "ready"))], [], [ran(1, 9, "dead")]),
    history("plain", [due(1, 1), click("delete", listed(1, "ready"), stale)], [dead], [ran(1, 9, "dead")]),
  ],
  [
    "27: a job that has moved on",
    history("plain", [due(1, 1), find(9, 1, "dead"), click("delete", listed(1, "held"))], [], dies),
    history("plain", [due(1, 1), find(9, 1, "held"), click("delete", listed(1, "held"))], [], dies),
  ],
  [
    "27: only one action reports",
    history("plain", [add(1, 1, 2), click("delete", first), click("delete", first)]),
    history("plain", [add(1, 1, 2), click("delete", first), click("delete", first, stale)]),
  ],
  [
    "27: only one call reports",
    history(
      "plain",
      [add(1, 1, 2), click("run-now", first), call("runNow", 19, 22, "delayed")],
      [],
      [ran(1, 23)],
    ),
    history(
      "plain",
      [add(1, 1, 2), click("run-now", first), call("runNow", 19, 22, "ready")],
      [],
      [ran(1, 23)],
    ),
  ],
  [
    "27: a ref is stale only if",
    history("plain", [add(1, 1, 2), click("delete", first, stale)], [waits(1)]),
    history("plain", [add(1, 1, 2), click("delete", first)]),
  ],
  [
    "27: a job that is reported as ready",
    history("plain", [add(1, 1, 2), click("run-now", first)], [waits(1)]),
    history("plain", [add(1, 1, 2), click("run-now", first)], [], [ran(1, 22)]),
  ],
  [
    "27: a run that is reported as cancelled",
    history("runs", [add(1, 1, 2), click("cancel", first, ofRuns)], [waits(1)]),
    history("runs", [add(1, 1, 2), click("cancel", first, ofRuns)]),
  ],
  [
    "23: a call that reports",
    history("plain", [due(1, 1), click("delete", firstDead)], [dead], dies),
    history("plain", [due(1, 1), click("delete", firstDead)], [], dies),
  ],
  [
    "21: an accepted job runs",
    history("plain", [add(1, 1, 2), click("delete", first, stale)]),
    history("plain", [add(1, 1, 2), click("delete", first, { ...stale, loses: "reply", errors: ["503"] })]),
  ],
  [
    "28: the count",
    history("plain", [add(1, 1, 2), click("delete", first, { count: 2 })]),
    history("plain", [add(1, 1, 2), click("delete", first)]),
  ],
  [
    "28: a repeated request",
    history("plain", [add(1, 1, 2), click("delete", first, { isRepeatWrong: true })]),
    history("plain", [add(1, 1, 2), click("delete", first)]),
  ],
  [
    "21: an accepted job runs",
    history("plain", [north(add(1, 1, 2)), byKey("cancelKey", "south", 1)]),
    history("plain", [north(add(1, 1, 2)), byKey("cancelKey", "south", 0)], [waits(1)]),
  ],
  [
    "26: a call by key has taken",
    history("plain", [add(1, 1, 2), byKey("cancelKey", undefined, 2)]),
    history("plain", [add(1, 1, 2), byKey("cancelKey", undefined, 1)]),
  ],
  [
    "21: an accepted job runs",
    history("plain", [south(cancel), north(add(1, 4, 5))]),
    history("plain", [north(cancel), north(add(1, 4, 5))]),
  ],
  [
    "A call fails only if",
    history(
      "plain",
      [north(add(1, 1, 2)), south({ ...call("cancel", 3, 4), error: "IdTakenError" })],
      [waits(1)],
    ),
    history(
      "runs",
      [north(add(1, 1, 2)), south({ ...call("cancel", 3, 4), error: "IdTakenError" })],
      [waits(1)],
    ),
  ],
  [
    "A duplicate has its holder's key",
    history("plain", [north(add(1, 1, 2)), south(add(2, 3, 4, "duplicate"))], [waits(1)]),
    history("plain", [north(add(1, 1, 2)), south(add(2, 3, 4, "refused"))], [waits(1)]),
  ],
  [
    "A duplicate has its holder's key",
    history("plain", [north(add(1, 1, 2)), north(add(2, 3, 4, "refused"))], [waits(1)]),
    history("plain", [north(add(1, 1, 2)), north(add(2, 3, 4, "duplicate"))], [waits(1)]),
  ],
  [
    "21: an accepted job runs",
    history("latest", [north(add(1, 1, 2)), south(add(2, 3, 4))], [waits(2)]),
    history("latest", [north(add(1, 1, 2)), north(add(2, 3, 4))], [waits(2)]),
  ],
  [
    "21: an accepted job runs",
    history("plain", [north(add(1, 1, 2)), south(cancel)]),
    history("plain", [north(add(1, 1, 2)), north(cancel)]),
  ],
  [
    "A customer reads no job of another",
    history("plain", [north(add(1, 1, 2)), south(find(3, 1))], [waits(1)]),
    history("plain", [north(add(1, 1, 2)), south(find(3))], [waits(1)]),
  ],
  [
    "21: an accepted job runs",
    history("plain", [add(1, 1, 2)]),
    history("plain", [due(1, 1)], [], [ran(1, 3)]),
  ],
  [
    "21: an accepted job runs",
    history("latest", [add(1, 1, 3), add(2, 2, 4)]),
    history("latest", [add(1, 1, 3), add(2, 2, 4)], [waits(1)]),
  ],
  [
    "21: a call spares",
    history("plain", [add(1, 1, 2), cancel, add(2, 5, 6)]),
    history("plain", [add(1, 1, 2), cancel, add(2, 5, 6)], [waits(2)]),
  ],
  [
    "21: a due job starts",
    history("plain", [add(1, 1, 2)], [{ n: 1, state: "stalled ready" }]),
    history("plain", [add(1, 1, 2)], [waits(1)]),
  ],
  [
    "22: a call finds",
    history("plain", [add(1, 1, 2), find(3)], [waits(1)]),
    history("plain", [add(1, 1, 5), find(3)], [waits(1)]),
  ],
  [
    "23: a call that reports",
    history("plain", [add(1, 1, 2), cancel, call("delete", 4, 7, true)]),
    history("plain", [add(1, 1, 2), cancel, call("delete", 4, 7, false)]),
  ],
  [
    "23: a lookup shows no job",
    history("plain", [add(1, 1, 2), cancel, find(9, 1)]),
    history("plain", [add(1, 1, 2), cancel, find(6, 1)]),
  ],
  [
    "23: a job that is gone",
    history("runs", [add(1, 1, 2), call("delete", 3, 6, true), add(2, 7, 8, "duplicate")]),
    history("runs", [add(1, 1, 2), call("delete", 3, 6, true), add(2, 5, 8, "duplicate")]),
  ],
  [
    "24: a cancel ends",
    history("latest", [due(1, 1), add(2, 5, 6), call("cancel", 7, 8, "held")], [waits(2)], [ran(1, 3)]),
    history("latest", [due(1, 1), add(2, 5, 6), call("cancel", 7, 8, "held")], [], [ran(1, 3)]),
  ],
  [
    "24: a lookup shows the newest",
    history("reused", [due(1, 1), add(2, 5, 6), find(7, 1, "dead")], [dead, waits(2)], dies),
    history("reused", [due(1, 1), add(2, 5, 6), find(7, 2)], [dead, waits(2)], dies),
  ],
  [
    "21: a job stays delayed",
    history("reused", [due(1, 1), call("cancelKey", 5, 6, {}), call("redrive", 7, 8, 1)], [waits(1)], dies),
    history("reused", [due(1, 1), call("cancelKey", 5, 9, {}), call("redrive", 7, 8, 1)], [waits(1)], dies),
  ],
  [
    "25: the last body",
    history("latest", [due(1, 1), due(2, 3)], [], [ran(2, 5), ran(1, 7)]),
    history("latest", [due(1, 1), due(2, 3)], [], [ran(1, 5), ran(2, 7)]),
  ],
  [
    "26: a call by key",
    history("plain", [due(1, 1), find(5, 1, "dead"), call("deleteKey", 7, 8, {})], [dead], dies),
    history("plain", [due(1, 1), find(5, 1, "dead"), call("deleteKey", 7, 8, {})], [], dies),
  ],
])("%s", (promise, wrong, right) => {
  expect(judge(wrong)).toEqual([expect.stringContaining(promise)]);
  expect(judge(right)).toEqual([]);
});
