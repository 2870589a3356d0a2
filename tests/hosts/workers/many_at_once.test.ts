// needs: redis, nats
/** Work on many jobs or schedules stays within the free plan's 50 requests and six connections. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { createJobs, PermanentError, queue } from "../../../runtimes/app/mod.ts";
import { BROKERS, deploy } from "./drains_app.ts";

describe.each(["Redis", "NATS"])("on %s", (kind) => {
  let broker: Awaited<ReturnType<typeof BROKERS.NATS>>;
  let app: Awaited<ReturnType<typeof deploy>>;
  beforeAll(async () => {
    broker = await BROKERS[kind]();
    // No limit on connections, so that the records show how many Eddy opens.
    app = await deploy(broker, { objects: {}, rules: { connections: null, steadyClock: true } });
  });
  afterAll(async () => {
    await app?.[Symbol.asyncDispose]();
    await broker?.[Symbol.asyncDispose]();
  });

  async function expectWithinPlan() {
    const records = await app.workerd.records();
    if (process.env.VERBOSE)
      console.log(records.map((one) => `${one.requests}/${one.connections}`).join(" "));
    expect(records.filter(({ refused, connections, error }) => refused || connections > 6 || error)).toEqual(
      [],
    );
  }

  test.each([
    ["redrive", 100],
    ["delete", 50],
    ["cancel", 20],
  ])("one invocation can %s %d jobs of a key", async (action, count) => {
    const others = queue("others").handle(() => Promise.reject(new PermanentError("Refused")), {
      concurrency: 50,
    });
    const jobs = createJobs({ broker: broker.broker, queues: [others], log() {} });
    await using _ = { [Symbol.asyncDispose]: () => jobs.close() };
    await jobs.enqueueMany(others, Array(count).fill({ body: {}, key: action }));
    while (action !== "cancel" && (await jobs.counts(others)).failed < count) await jobs.drain();
    expect(await app.call("byKey", "others", action, action)).toEqual({ changed: count, refused: [] });
    await expectWithinPlan();
    await jobs.clear(others, { state: "ready" });
  });

  test("retryNow goes as far as its invocation allows, and says if work is left", async () => {
    const others = queue("others").handle(() => Promise.reject(new Error("Status 503")), {
      concurrency: 50,
      backoff: () => 3_600_000,
    });
    const jobs = createJobs({ broker: broker.broker, queues: [others], log() {} });
    await using _ = { [Symbol.asyncDispose]: () => jobs.close() };
    await jobs.enqueueMany(others, Array(2_500).fill({ body: {} }));
    while ((await jobs.counts(others)).delayed < 2_500) await jobs.drain();
    const results = [await app.call("retryNow", "others")];
    if (results[0].isIncomplete) results.push(await app.call("retryNow", "others"));
    expect(results.map(({ isIncomplete }) => isIncomplete)).toEqual(
      kind === "Redis" ? [true, undefined] : [undefined],
    );
    expect(await jobs.counts(others)).toMatchObject({ ready: 2_500, delayed: 0 });
    await expectWithinPlan();
    await jobs.clear(others, { state: "ready" });
  });

  test("beside 10,000 reminders, one retryNow runs three retries and is complete", async () => {
    const others = queue("others").handle(() => Promise.reject(new Error("Status 503")), {
      backoff: () => 3_600_000,
    });
    const jobs = createJobs({ broker: broker.broker, queues: [others], log() {} });
    await using _ = { [Symbol.asyncDispose]: () => jobs.close() };
    await jobs.enqueueMany(others, Array(3).fill({ body: {} }));
    while ((await jobs.counts(others)).delayed < 3) await jobs.drain();
    await jobs.enqueueMany(others, Array(10_000).fill({ body: {}, delay: "7 days" }));
    expect(await app.call("retryNow", "others")).toEqual({ changed: 3, refused: [] });
    await expectWithinPlan();
    for (const state of ["ready", "delayed"] as const) await jobs.clear(others, { state });
  });

  test("one cron looks up the last jobs of 60 schedules", async () => {
    const names = Array.from({ length: 60 }, (_, n) => `s${n}`);
    const dueTimes = async () =>
      new Set((await app.call<{ nextAt: number }[]>("schedulesOf", "mails")).map(({ nextAt }) => nextAt));
    for (let occurrence = 0; occurrence < 2; occurrence++) {
      const start = await app.call<number>("now");
      for (let at = 0; at < names.length; at += 6)
        await app.call("scheduleMany", "mails", names.slice(at, at + 6), "1h", start, start + 7_200_000);
      await app.workerd.records();
      await app.workerd.scheduled();
      await expectWithinPlan();
      expect(await dueTimes()).toEqual(new Set([start + 3_600_000]));
    }
  });
});
