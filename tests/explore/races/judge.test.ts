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
const history = (kind, calls, left = [], attempts = []) => ({ kind, calls, left, attempts });

const cancel = call("cancel", 3, 8, "delayed");
const dies = [ran(1, 3, "dead")];
const dead = { n: 1, state: "dead" };

const north = (one) => ({ ...one, customer: "north", isFor: true });
const south = (one) => ({ ...one, customer: "south", isFor: true });

test.each([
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
    history("plain", [add(1, 1, 2)], [], [ran(1, 3)]),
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
    history("latest", [add(1, 1, 2), add(2, 5, 6), call("cancel", 7, 8, "held")], [waits(2)], [ran(1, 3)]),
    history("latest", [add(1, 1, 2), add(2, 5, 6), call("cancel", 7, 8, "held")], [], [ran(1, 3)]),
  ],
  [
    "24: a lookup shows the newest",
    history("reused", [add(1, 1, 2), add(2, 5, 6), find(7, 1, "dead")], [dead, waits(2)], dies),
    history("reused", [add(1, 1, 2), add(2, 5, 6), find(7, 2)], [dead, waits(2)], dies),
  ],
  [
    "25: the last body",
    history("latest", [add(1, 1, 2), add(2, 3, 4)], [], [ran(2, 5), ran(1, 7)]),
    history("latest", [add(1, 1, 2), add(2, 3, 4)], [], [ran(1, 5), ran(2, 7)]),
  ],
  [
    "26: a call by key",
    history("plain", [add(1, 1, 2), find(5, 1, "dead"), call("deleteKey", 7, 8, {})], [dead], dies),
    history("plain", [add(1, 1, 2), find(5, 1, "dead"), call("deleteKey", 7, 8, {})], [], dies),
  ],
])("%s", (promise, wrong, right) => {
  expect(judge(wrong)).toEqual([expect.stringContaining(promise)]);
  expect(judge(right)).toEqual([]);
});
