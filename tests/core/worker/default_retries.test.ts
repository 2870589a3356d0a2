/** Jobs and steps without options outlast an outage of an hour, by one rule. */
import { describe, expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { testJobs } from "../../../runtimes/testing/test_jobs.ts";
import { resolveOptions } from "../../../src/define/options.ts";
import { retryDelay } from "../../../src/job/running/backoff.ts";
import { retriesWithin } from "../../../src/job/running/sparse_retries.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const UNLUCKIEST = 1 - Number.EPSILON;

const ofJob = (options = {}) => resolveOptions(queue("any").handle(() => {}, options));
const ofStep = (options = {}) => queue("any").workflow(async () => {}, options).workflow.steps;
const sum = (delays) => delays.reduce((all, one) => all + one, 0);

function delaysOf({ maxAttempts, retryDelayMs }, random) {
  return Array.from({ length: maxAttempts - 1 }, (_, index) =>
    retryDelay({ attempt: index + 1, retryDelayMs, random: () => random }),
  );
}

test.each([
  [1_000, "jobs", (call) => queue("mails").handle(call)],
  [20, "runs", (call) => queue("mails").workflow((run) => run.step("send", call))],
])(
  "%d %s without options outlast an outage of an hour",
  async (count, _, define) => {
    let isAway = true;
    const mails = define(() => {
      if (isAway) throw new Error("Status 503");
    });
    const jobs = createJobs({ queues: [mails], log() {} });
    await using app = testJobs(jobs);
    await jobs.enqueueMany(mails, Array(count).fill({ body: null }));
    expect(await app.pass("1h")).toEqual([]);
    isAway = false;
    expect((await app.pass("10m")).map(({ state }) => state)).toEqual(Array(count).fill("done"));
  },
  60_000,
);

describe.each([
  ["job", ofJob],
  ["step", ofStep],
])("the delays of a %s", (_, settingsOf) => {
  test("last over an hour with the unluckiest jitter, in fewer deliveries than RabbitMQ allows", () => {
    expect(sum(delaysOf(settingsOf(), UNLUCKIEST))).toBeGreaterThan(HOUR_MS);
    expect(settingsOf().maxAttempts).toBeLessThanOrEqual(20);
  });

  test("double from base to max, and jitter takes up to a tenth off", () => {
    const settings = settingsOf({ maxAttempts: 5, backoff: { base: "2s", max: "10s" } });
    expect(delaysOf(settings, 0)).toEqual([2_000, 4_000, 8_000, 10_000]);
    expect(delaysOf(settings, 0.5)).toEqual([1_900, 3_800, 7_600, 9_500]);
    expect(delaysOf(settings, UNLUCKIEST)).toEqual([1_801, 3_601, 7_201, 9_001]);
  });

  test("stay finite after very many attempts", () => {
    expect(delaysOf(settingsOf({ maxAttempts: 2_000 }), 0).at(-1)).toBe(10 * MINUTE_MS);
    expect(sum(delaysOf(settingsOf({ maxAttempts: 2_000, backoff: { base: 0 } }), 0))).toBe(0);
  });

  test("are no shorter because the user has written a max", () => {
    const usual = delaysOf(settingsOf(), 0.5);
    expect(delaysOf(settingsOf({ backoff: { max: "10m" } }), 0.5)).toEqual(usual);
    expect(sum(delaysOf(settingsOf({ backoff: { max: "15m" } }), 0.5))).toBeGreaterThan(sum(usual));
  });
});

describe("where the broker limits deliveries", () => {
  test("four attempts wait 1, 10 and 60 minutes", () => {
    expect(delaysOf(retriesWithin(ofJob(), 4), 0.5)).toEqual([MINUTE_MS, 10 * MINUTE_MS, HOUR_MS]);
  });

  test("every limit with a retry outlasts an hour", () => {
    for (let deliveries = 2; deliveries <= 101; deliveries++)
      expect(sum(delaysOf(retriesWithin(ofJob(), deliveries), UNLUCKIEST))).toBeGreaterThanOrEqual(HOUR_MS);
  });

  test("the user's own backoff or fewer attempts stay", () => {
    expect(delaysOf(retriesWithin(ofJob({ backoff: () => 5 }), 4), 0)).toEqual([5, 5, 5]);
    expect(delaysOf(retriesWithin(ofJob({ maxAttempts: 3 }), 4), 0)).toEqual([1_000, 2_000]);
  });
});
