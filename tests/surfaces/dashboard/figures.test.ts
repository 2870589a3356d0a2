/** The figures and texts that the dashboard shows. */
import { describe, expect, test } from "bun:test";
import type { History, Queue, QueueHistory } from "../../../src/http/dashboard/page/api.ts";
import {
  addSample,
  boardOf,
  concernsOf,
  isolated,
  ratesOf,
  requestsPerJob,
  type Sample,
  summed,
} from "../../../src/http/dashboard/page/board.ts";
import { timesShown, valuesLabelled } from "../../../src/http/dashboard/page/chart_axes.ts";
import { clock, duration, firstLine, isoTime, visible } from "../../../src/http/dashboard/page/format.ts";
import { type Description, pathWith, typeText } from "../../../src/http/dashboard/page/openapi.ts";

function queueWith(stats: object, sizes: object = {}): Queue {
  const counters = {
    acked: 0,
    expired: 0,
    retried: 0,
    dead: 0,
    failedSteps: 0,
    claims: 0,
    renewals: 0,
    ...stats,
  };
  return {
    queue: "emails",
    sizes: { ready: 0, delayed: 0, held: 0, dead: 0, paused: false, ...sizes },
    stats: { queue: "emails", ...counters } as Queue["stats"],
  };
}

function historyWith(columns: Partial<QueueHistory>): History {
  const queue = { queue: "emails", waitMs: [], ...columns } as unknown as QueueHistory;
  return { from: 0, stepMs: 60_000, requests: [], queues: [queue], drains: [] };
}

describe("rates", () => {
  const after = (...polls: readonly (readonly [at: number, stats: object])[]) =>
    polls.reduce<readonly Sample[]>((samples, [at, stats]) => addSample(samples, [queueWith(stats)], at), []);

  test("come from the difference of the counters", () => {
    const samples = after([0, { acked: 100, claims: 10 }], [10_000, { acked: 150, retried: 1, claims: 15 }]);
    expect(ratesOf(samples, "emails")).toEqual({ done: 50, failed: 1 });
  });

  test("never show more jobs than there were", () => {
    expect(ratesOf(after([0, {}], [15_400, { acked: 1 }]), "emails")?.done).toBe(1);
  });

  test("leave out expired jobs", () => {
    expect(ratesOf(after([0, {}], [60_000, { acked: 5, expired: 2 }]), "emails")?.done).toBe(3);
  });

  test("count the failed attempts of steps", () => {
    const samples = after([0, { failedSteps: 1 }], [10_000, { failedSteps: 3 }]);
    expect(ratesOf(samples, "emails")).toEqual({ done: 0, failed: 2 });
  });

  test("count a run's last failed step only once", () => {
    const samples = after([0, {}], [30_000, { failedSteps: 12, dead: 4 }]);
    expect(ratesOf(samples, "emails")?.failed).toBe(12);
  });

  test("cover the last minute", () => {
    const samples = after([0, { acked: 0 }], [20_000, { acked: 1_000 }], [80_000, { acked: 1_010 }]);
    expect(ratesOf(samples, "emails")?.done).toBe(10);
  });

  test("begin anew when the clock was set back", () => {
    const samples = after([3_600_000, { acked: 0 }], [2_000, { acked: 10 }], [12_000, { acked: 60 }]);
    expect(ratesOf(samples, "emails")?.done).toBe(50);
  });

  test("begin anew when the worker was restarted", () => {
    const restarted = after([0, { acked: 900, claims: 90 }], [2_000, { acked: 5, claims: 2 }]);
    expect(ratesOf(restarted, "emails")).toBeUndefined();
    const samples = addSample(restarted, [queueWith({ acked: 10, claims: 3 })], 8_000);
    expect(ratesOf(samples, "emails")?.done).toBe(5);
  });

  test("of a page that has just opened are those of the history", () => {
    const samples = after([0, { acked: 0 }], [2_000, { acked: 1 }]);
    const history = historyWith({ done: [5, 70, 2], retried: [0, 1, 0], dead: [0, 2, 0] });
    expect(boardOf([queueWith({})], samples, history, 0).queues[0]?.rates).toEqual({ done: 70, failed: 3 });
    const young = historyWith({ done: [2], retried: [0], dead: [0] });
    expect(boardOf([queueWith({})], samples, young, 0).queues[0]?.rates).toEqual({ done: 2, failed: 0 });
  });
});

describe("a queue is failing", () => {
  const reasonsFor = (done: number[], retried: number[], dead: number[]) => {
    const { queues } = boardOf([queueWith({})], [], historyWith({ done, retried, dead }), 0);
    return concernsOf(queues).flatMap(({ reasons }) => reasons);
  };

  test("if many attempts of the last minutes failed", () => {
    expect(reasonsFor([10, 20], [5, 5], [0, 2])).toEqual(["12 errors and 30 done in 10 min"]);
  });
  test("but not if they were few, or long ago", () => {
    expect(reasonsFor([1, 0], [2, 5], [0, 1])).toEqual([]);
    const long = Array.from({ length: 10 }, () => 0);
    expect(reasonsFor([0, ...long], [500, ...long], [0, ...long])).toEqual([]);
  });
});

test("the requests for each job are counted over all minutes, so an idle one does not matter", () => {
  const { queues } = historyWith({ done: [100, 0, 1], claims: [10, 50, 40], renewals: [1, 0, 0] });
  expect(requestsPerJob(queues)).toBe(1);
  expect(requestsPerJob([])).toBeUndefined();
});

test("values without neighbours get a point", () => {
  expect(isolated([1, null, 2, 3, null, 0, null, null, 4])).toEqual([0, 5, 8]);
  expect(isolated([1, 2])).toEqual([]);
});

test("a chart spans the chosen time, however few values it has", () => {
  expect(timesShown(3_600, 60, 60)).toEqual([30, 3_630]);
});

test("a chart's axis has labels beside 0, also for few jobs and for failures alone", () => {
  expect(valuesLabelled(0, 1.08)).toEqual([0, 1]);
  expect(valuesLabelled(0, 0.32)).toEqual([0, 0.3]);
  expect(valuesLabelled(-52.5, 0)).toEqual([-50, 0]);
  expect(valuesLabelled(-200, 24_000)).toEqual([0, 10_000, 20_000]);
});

test("examples of the API have a real queue", () => {
  expect(pathWith({ queue: "a b" }, "/v1/queues/{queue}/jobs/{id}")).toBe("/v1/queues/a%20b/jobs/%7Bid%7D");
});

test("concerns name what is wrong, the most urgent first", () => {
  const now = 1_000_000;
  const paused = { ...queueWith({}, { ready: 1, paused: true, dead: 2 }), queue: "paused" };
  const dead = { ...queueWith({}, { dead: 1 }), queue: "dead" };
  const { queues } = boardOf([queueWith({}), dead, paused], [], undefined, now);
  expect(concernsOf(queues).map(({ queue, reasons }) => [queue, ...reasons])).toEqual([
    ["paused", "paused, 1 job waits", "2 failed jobs"],
    ["dead", "1 failed job"],
  ]);
});

test("columns of the history are added up, and unknown minutes stay unknown", () => {
  const history = { queue: "a", done: [1, 2], ready: [null, 3] } as unknown as Parameters<
    typeof summed
  >[0][0];
  expect(summed([history, history], "done")).toEqual([2, 4]);
  expect(summed([history, history], "ready")).toEqual([null, 6]);
  expect(summed([], "done")).toEqual([]);
});

test("durations have one unit, or two from an hour on", () => {
  const lengths = [
    0.123, 14, 1_250, 65_000, 180_000, 3_599_999, 3_600_000, 7_500_000, 86_399_999, 200_000_000,
  ];
  expect(lengths.map(duration)).toEqual([
    "0.12 ms",
    "14 ms",
    "1.3 s",
    "65 s",
    "3 min",
    "1 h",
    "1 h",
    "2 h 5 min",
    "1 day",
    "2 days",
  ]);
});

test("a job that is never due has a time all the same", () => {
  expect(isoTime(Number.MAX_SAFE_INTEGER)).toStartWith("+275760-09-13");
  expect(clock(Number.MAX_SAFE_INTEGER)).toContain("275760");
});

test("invisible characters are made visible, but line ends, tabs and joined emojis stay", () => {
  expect(visible("a\0b\u001b[31m\u202ec\u2066\tд\n👩‍💻")).toBe("a␀b␛[31m\\u{202e}c\\u{2066}\tд\n👩‍💻");
  expect(firstLine(`${"x".repeat(300)}\nmore`, 5)).toBe("xxxxx…");
});

test("schemas of the API's description are shown like types, also if they contain themselves", () => {
  const node = {
    type: "object",
    required: ["id"],
    properties: {
      id: { type: "string", description: "Its name" },
      state: { enum: ["ready", "dead"] },
      next: { anyOf: [{ $ref: "#/components/schemas/Node" }, { type: "null" }] },
    },
  };
  const document: Description = { paths: {}, components: { schemas: { Node: node } } };
  const text = typeText(document, { type: "array", items: { $ref: "#/components/schemas/Node" } });
  expect(text).toStartWith('{\n  // Its name\n  id: string\n  state?: "ready" | "dead"\n  next?: {\n');
  expect(text).toContain("next?: …");
  expect(text).toEndWith("}[]");
});
