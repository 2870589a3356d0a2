import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { seededRandom } from "../../../runtimes/simulated.ts";
import type { Delivery } from "../../../src/broker.ts";
import { JobTimeoutError, PermanentError } from "../../../src/errors.ts";
import type { Outcome } from "../../../src/job/running/outcome.ts";
import { brokerBackoffMs, fullJitter } from "../../../src/util/async.ts";
import { isLastChance } from "../../../src/worker/queue_runner.ts";
import { errorOf, verdictOf, verdictUnrun } from "../../../src/worker/verdicts.ts";
import { noStrayRejections } from "../../support/world.ts";

noStrayRejections();

const random = fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true });

function delivery(of: Partial<Delivery> = {}): Delivery {
  return {
    id: "a",
    leaseId: "l",
    token: "0",
    attempt: 1,
    suspect: false,
    enqueuedAt: 0,
    headers: {},
    body: "",
    priority: "normal",
    ...of,
  };
}

describe("backoff", () => {
  test("is a whole number between 0 and the doubled base, up to the maximum", async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 100_000 }),
        random,
        fc.integer({ min: 0, max: 10_000 }),
        fc.integer({ min: 0, max: 1_000_000 }),
        (attempt, roll, baseMs, maxMs) => {
          const ms = fullJitter(attempt, roll, baseMs, maxMs);
          expect(Number.isInteger(ms)).toBe(true);
          expect(ms).toBeGreaterThanOrEqual(0);
          expect(ms).toBeLessThanOrEqual(Math.min(maxMs, baseMs * 2 ** Math.min(attempt - 1, 31)));
        },
      ),
    );
  });

  test("is spread evenly, so workers that fail together do not retry together", () => {
    const rolls = seededRandom(7);
    const pauses = Array.from({ length: 1_000 }, () => brokerBackoffMs(20, rolls()));
    const buckets = Array.from(
      { length: 10 },
      (_, i) => pauses.filter((ms) => Math.floor(ms / 1_000) === i).length,
    );
    expect(Math.min(...buckets)).toBeGreaterThan(60);
    expect(new Set(pauses).size).toBeGreaterThan(900);
  });
});

describe("verdicts", () => {
  const context = {
    attempt: 2,
    maxAttempts: 5,
    retryDelayMs: { baseMs: 100, maxMs: 1_000 },
    random: () => 0.5,
    leaseLeftMs: 3_000,
  };

  test("depend on how the handler ended", () => {
    const cases: [Outcome, unknown][] = [
      [{ kind: "returned" }, { kind: "ack" }],
      [{ kind: "interrupted" }, { kind: "release" }],
      [
        { kind: "dead", reason: "no" },
        { kind: "dead", error: "no" },
      ],
      [
        { kind: "threw", error: new Error("x") },
        { kind: "retry", delayMs: 190, error: "Error: x" },
      ],
      [
        { kind: "threw", error: new PermanentError("x") },
        { kind: "dead", error: "PermanentError: x" },
      ],
      [
        { kind: "retry", delayMs: 7, reason: "later" },
        { kind: "retry", delayMs: 7, error: "later" },
      ],
      [
        { kind: "retry", delayMs: undefined, reason: undefined },
        { kind: "retry", delayMs: 190, error: "the handler asked for a retry" },
      ],
    ];
    for (const [outcome, verdict] of cases) expect<unknown>(verdictOf(outcome, context)).toEqual(verdict);
  });

  test("of a handler that ignored its abort or timeout is a retry, delayed until its lease would have ended", () => {
    for (const [asked, delayMs] of [
      [undefined, 3_000],
      [7, 3_000],
      [5_000, 5_000],
    ] as const) {
      for (const [timeout, error] of [
        [undefined, "ignored its aborted signal when the run ended"],
        [new JobTimeoutError(500), "ran longer than its timeout of 500 ms, and ignored its aborted signal"],
      ] as const) {
        const verdict = verdictOf({ kind: "ignored", delayMs: asked, timeout }, context);
        expect(verdict).toMatchObject({ kind: "retry", delayMs, error: expect.stringContaining(error) });
        expect(
          verdictOf({ kind: "ignored", delayMs: asked, timeout }, { ...context, attempt: 5 }),
        ).toMatchObject({ kind: "dead", error: expect.stringContaining(error) });
      }
    }
  });

  test("on the last attempt are dead for a failure, but not for a stop", () => {
    const last = { ...context, attempt: 5 };
    expect(verdictOf({ kind: "threw", error: "x" }, last)).toEqual({ kind: "dead", error: "x" });
    expect(verdictOf({ kind: "retry", delayMs: 0, reason: "y" }, last)).toEqual({
      kind: "dead",
      error: "All attempts are used up (5 of 5). Last retry: y",
    });
    expect(verdictOf({ kind: "interrupted" }, last)).toEqual({ kind: "release" });
    expect(verdictOf({ kind: "returned" }, last)).toEqual({ kind: "ack" });
  });

  test("are dead for subclasses of PermanentError", () => {
    class Refused extends PermanentError {}
    expect(verdictOf({ kind: "threw", error: new Refused("x") }, context).kind).toBe("dead");
  });

  test("have error texts of at most 1,000 characters that are valid Unicode", async () => {
    await fc.assert(
      fc.property(
        fc.string({ unit: "binary", maxLength: 1_500 }),
        fc.integer({ min: 1, max: 3 }),
        (text, times) => {
          const verdict = verdictOf({ kind: "dead", reason: text.repeat(times) }, context);
          const { error } = verdict as { error: string };
          expect(error.length).toBeLessThanOrEqual(1_000);
          expect(error.isWellFormed()).toBe(true);
        },
      ),
    );
  });

  test("have whole, finite delays from a backoff function", () => {
    for (const [ms, delayMs] of [
      [0, 0],
      [1.9, 1],
      [1e300, Number.MAX_SAFE_INTEGER],
    ] as const) {
      const verdict = verdictOf({ kind: "threw", error: "x" }, { ...context, retryDelayMs: () => ms });
      expect(verdict).toEqual({ kind: "retry", delayMs, error: "x" });
    }
  });

  test("attempts are used up only above maxAttempts", () => {
    expect(verdictUnrun(delivery({ attempt: 5, suspect: true }), 5)).toBeUndefined();
    expect(verdictUnrun(delivery({ attempt: 6, suspect: true }), 5)?.kind).toBe("dead");
  });
});

describe("the error of a job without attempts left", () => {
  test("counts the allowed attempts, however often the job was claimed", () => {
    for (const attempt of [4, 5, 9]) {
      expect(verdictUnrun(delivery({ attempt, suspect: true }), 3)).toEqual({
        kind: "dead",
        error: "The worker vanished during attempt 3 of 3; no attempt is left",
        attempts: 3,
      });
    }
  });

  test("does not say that workers vanished if the handler failed", () => {
    expect(verdictUnrun(delivery({ attempt: 6 }), 3)).toEqual({
      kind: "dead",
      error: "The job failed 5 times, and maxAttempts is now 3; no attempt is left",
      attempts: 5,
    });
  });
});

describe("a claimed job", () => {
  test("runs alone if it is a suspect on its last attempt", () => {
    for (let attempt = 1; attempt <= 4; attempt += 1) {
      expect(isLastChance(delivery({ attempt }), 3)).toBe(false);
      expect(isLastChance(delivery({ attempt, suspect: true }), 3)).toBe(attempt === 3);
    }
  });

  test("does not run if its record is broken", () => {
    expect(verdictUnrun(delivery({ broken: "cut short", suspect: true, attempt: 3 }), 3)).toEqual({
      kind: "dead",
      error: "cut short",
    });
    expect(verdictUnrun(delivery(), 3)).toBeUndefined();
  });
});

test("an event has the Error that was thrown, if it was one", () => {
  const error = new Error("x");
  const timeout = new JobTimeoutError(5);
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  expect(errorOf({ kind: "threw", error })).toBe(error);
  expect(errorOf({ kind: "threw", error: "x" })).toBeUndefined();
  expect(errorOf({ kind: "threw", error: proxy })).toBeUndefined();
  expect(errorOf({ kind: "ignored", delayMs: undefined, timeout })).toBe(timeout);
  expect(errorOf({ kind: "returned" })).toBeUndefined();
});
