// needs: redis, nats, postgres
/** A job or step that fits no drain ends after four attempts, and an only attempt is not repeated. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { createJobs, queue } from "../../runtimes/app/mod.ts";
import { startRedisOverHttp } from "../support/gateway.ts";
import { sharedTest } from "../support/shared_test.ts";
import { until } from "../support/until.ts";
import { STORES } from "../support/workflow_stores.ts";

setDefaultTimeout(120_000);

const { sqlite, postgres, nats } = STORES;
const STARTS = { sqlite, postgres, nats, redis: startRedisOverHttp };
const heeds = ({ signal }) =>
  new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)));

describe.each(Object.entries(STARTS))("on %s", (name, start) => {
  const testOnOne = sharedTest(name, Object.keys(STARTS));
  let store = null;
  beforeAll(async () => {
    store = await start();
  });
  afterAll(() => store.stop());

  describe.each([
    ["job", (name, call, options) => queue(`${name}-job`).handle(call, options)],
    [
      "step",
      (name, call, options) => queue(`${name}-step`).workflow((run) => run.step("send", call), options),
    ],
  ])("a %s", (_, define) => {
    async function app(name, options) {
      const attempts = [];
      const work = define(name, (given) => attempts.push(given.attempt) && heeds(given), options);
      const jobs = createJobs({ queues: [work], broker: () => store.connect(), grace: 0, log() {} });
      const { id } = await jobs.enqueue(work, null);
      const drainUntilFailed = () =>
        until("the job has failed", async () => {
          await jobs.drain({ budget: { maxTime: "1s" } });
          return (await jobs.find(work, id)).state === "dead";
        });
      return { jobs, attempts, drainUntilFailed, [Symbol.asyncDispose]: () => jobs.close() };
    }

    testOnOne("that fits no drain fails in its fourth attempt", async () => {
      await using one = await app("long", { backoff: () => 0 });
      await one.drainUntilFailed();
      // A drain that was slow to start may have cut it off without an attempt.
      expect([...new Set(one.attempts)]).toEqual([1, 2, 3, 4]);
    });

    test("with one attempt does not run again after a stop", async () => {
      await using one = await app("once", { maxAttempts: 1 });
      const worker = await one.jobs.start();
      await until("the attempt begins", () => one.attempts.length > 0);
      await worker.stop();
      await one.drainUntilFailed();
      expect(one.attempts).toEqual([1]);
    });
  });
});
