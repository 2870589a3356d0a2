// needs: redis, nats
/** On Workers, all handlers of a drain share five connections. Waiting for one costs a job nothing. */
import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { until } from "../../support/until.ts";
import { largestBurst } from "./call_figures.ts";
import { BROKERS, deploy } from "./deploy.ts";

setDefaultTimeout(240_000);

const SETUPS = {
  "a cron": { broker: "Redis", runner: "cron" },
  EDDY_DRAINS: { broker: "Redis", runner: "paid" },
  EDDY_QUEUE: { broker: "EDDY_QUEUE", runner: "paid" },
  Redis: { broker: "Redis", runner: "paid" },
  NATS: { broker: "NATS", runner: "paid" },
};

const start = (setup, queues) => deploy("queues_worker.ts", SETUPS[setup], { queues });
const named = (name) => ({ name });
const held = (name) => ({ name, held: true });
const called = (app, queue, count) =>
  until(`${queue} has made ${count} calls`, () => app.service.callsOf(queue).length >= count);

/** Waits for a condition, and expects no failure until then. */
async function withoutFailure(app, what, isMet) {
  await until(what, async () => app.output().includes("FAILURE") || (await isMet()));
  expect([...new Set(await app.failures())]).toEqual([]);
}

// A group's cases run together, because they usually wait. A hook keeps them apart from the next one's.
describe("a backlog", () => {
  afterAll(() => {});

  test.concurrent.each(["a cron", "EDDY_DRAINS", "EDDY_QUEUE"])(
    "of jobs, steps and batches does not time out in line, with %s",
    async (setup) => {
      const options = { concurrency: 30, timeout: "4s" };
      const queues = {
        jobs: options,
        steps: { ...options, handler: "step" },
        batches: { ...options, handler: "batch", batchSize: 2 },
      };
      await using app = await start(setup, queues);
      // Each line takes six seconds or more. With `EDDY_QUEUE`, a queue has one to itself.
      const ms = setup === "EDDY_QUEUE" ? 1_200 : 400;
      const counts = Object.entries({ jobs: 30, steps: 30, batches: 60 });
      await Promise.all(counts.map(([queue, count]) => app.enqueue(queue, count, (name) => ({ name, ms }))));
      void app.cron();
      for (const [queue, count] of counts) {
        const names = () => app.service.callsOf(queue).flatMap(({ name }) => name.split(","));
        await withoutFailure(
          app,
          `${queue} is empty`,
          async () => names().length >= count && !(await app.left(queue)),
        );
        expect(names().sort((a, b) => a - b)).toEqual(Array.from({ length: count }, (_, n) => `${n}`));
      }
    },
  );

  test.concurrent.each(["a cron", "EDDY_DRAINS"])("of fan-outs repeats no call, with %s", async (setup) => {
    await using app = await start(setup, { news: { handler: "fanOut", concurrency: 10 } });
    await app.enqueue("news", 10, named);
    void app.cron();
    await withoutFailure(app, "all jobs are done", async () => !(await app.left("news")));
    expect(app.service.callsOf("news")).toHaveLength(200);
  });

  test.concurrent.each(BROKERS)(
    "of mails keeps its rate when connections become free, on %s",
    async (broker) => {
      const limits = { rate: { jobs: 2, per: "3s" } };
      await using app = await start(broker, { slow: { concurrency: 5 }, mails: { concurrency: 10, limits } });
      await app.enqueue("slow", 5, held);
      await called(app, "slow", 5);
      await app.enqueue("mails", 4, named);
      // Mails that were claimed at once would leave together with those of the next period.
      await Bun.sleep(4_000);
      app.service.release();
      await called(app, "mails", 4);
      expect(largestBurst(app.service.callsOf("mails"), 1_000)).toBeLessThanOrEqual(2);
    },
  );
});

describe("five held requests", () => {
  afterAll(() => {});

  test.concurrent.each(["a cron", "EDDY_DRAINS"])("delay no call of `jobs`, with %s", async (setup) => {
    await using app = await start(setup, { feeds: { handler: "usesJobs" } });
    await app.enqueue("feeds", 1, named);
    void app.cron();
    await called(app, "feeds", 5);
    await withoutFailure(app, "the calls have returned", () => app.output().includes("Found"));
    expect(app.output()).toContain("Found delayed, cancelled delayed");
  });

  test.concurrent.each(["job", "step"])(
    "stop no other queue after the timeout of their %s",
    async (handler) => {
      const hung = { handler, concurrency: 5, timeout: "2s", maxAttempts: 1 };
      await using app = await start("EDDY_DRAINS", { hung, long: {}, mails: {} });
      // This job keeps the drain going. A new drain would count its connections anew.
      await app.enqueue("long", 1, () => ({ sleepMs: 600_000 }));
      await app.enqueue("hung", 5, held);
      await called(app, "hung", 5);
      await app.enqueue("mails", 3, named);
      await called(app, "mails", 3);
      expect((await app.failures()).filter((text) => !text.includes("hung"))).toEqual([]);
    },
  );

  test.concurrent("delay a mail only until one of them ends", async () => {
    await using app = await start("EDDY_DRAINS", { slow: { concurrency: 20 }, mails: {} });
    await app.enqueue("slow", 40, held);
    await called(app, "slow", 5);
    await app.enqueue("mails", 1, named);
    // Nothing shows when the drain has heard of the mail.
    await Bun.sleep(5_000);
    app.service.release(1);
    const { callsOf } = app.service;
    await until("the connection is used again", () => callsOf("mails").length + callsOf("slow").length > 5);
    expect(callsOf("mails")).toHaveLength(1);
  });
});
