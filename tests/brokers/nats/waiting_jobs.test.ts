/** A drain pays for the jobs that it runs, and not for those that wait. */
import { describe, expect, test } from "bun:test";
import { queue } from "../../../runtimes/app/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { tappedBursts } from "../../support/nats_tap.ts";
import { sized } from "../../support/sized.ts";
import { appOn } from "./keys/apps.ts";
import { cronOf, fill, meteredApp } from "./metered_app.ts";

const DAY_MS = 86_400_000;

describe.each(["2.10", "newest"])("nats-server %s", (version) => {
  const nats = natsForFile(undefined, { version });

  async function setUp(options = {}) {
    const ran = [];
    const work = queue(nats.name()).handle((job) => void ran.push(job.body), options);
    const { jobs } = meteredApp(nats, [work]);
    await jobs.drain();
    const untilReady = (count) =>
      eventually(
        () => jobs.counts(work),
        ({ ready }) => ready === count,
      );
    return { ran, work, jobs, untilReady, cron: (budget) => cronOf(nats, [work], budget) };
  }

  test.each([1_500, 6_000])(
    "an empty cron does not list %d delayed jobs, and finds the one that comes due",
    async (count) => {
      const { ran, work, jobs, cron, untilReady } = await setUp();
      await fill(jobs, work, count, (n) => ({ body: n, delay: DAY_MS + n * 60_000 }));
      const empty = await cron();
      expect(empty).toMatchObject({ jobs: 0, leftDelayed: count, stopped: "empty" });
      expect(empty.bytes).toBeLessThan(80_000);
      expect(empty.nextDueMs).toBeWithin(count < 5_000 ? DAY_MS - 120_000 : 200_000, DAY_MS + 5_000);
      await jobs.enqueue(work, "soon", { delay: 50 });
      await untilReady(1);
      expect(await cron()).toMatchObject({ leftDelayed: count, leftReady: 0 });
      expect(ran).toEqual(["soon"]);
    },
  );

  test.each([600, 5_200])(
    "of %d due jobs, a cron moves a few, the urgent one first, and the rest run in order",
    async (count) => {
      const { ran, work, jobs, cron, untilReady } = await setUp({ prefetch: 100 });
      await fill(jobs, work, count, (n) => ({ body: n, delay: 1 + n / 4 }));
      await jobs.enqueue(work, "high", { delay: 2 + count / 4, priority: "high" });
      await untilReady(count + 1);
      expect(await cron({ maxJobs: 3 })).toMatchObject({ leftReady: count - 2, leftDelayed: 0 });
      expect(ran).toEqual(["high", 0, 1]);
      const { state } = await nats.operator.api(`STREAM.INFO.EDDY_JOBS_${work.name}`);
      expect(state.num_subjects).toBeGreaterThan(count - 10);
      await cron({ maxJobs: 500 });
      expect(ran.slice(1, 201)).toEqual([...Array(200).keys()]);
      expect(new Set(ran).size).toBe(503);
    },
  );

  test("a worker runs all due jobs, also beyond its first listing", async () => {
    const { ran, work, jobs, untilReady } = await setUp({ concurrency: 4 });
    await fill(jobs, work, 1_500, (n) => ({ body: n, delay: 1, priority: ["high", "normal", "low"][n % 3] }));
    await untilReady(1_500);
    const worker = meteredApp(nats, [work]).jobs;
    await worker.start();
    await eventually(
      () => ran.length,
      (length) => length >= 1_500,
    );
    await worker.close();
    expect(ran.sort((a, b) => a - b)).toEqual([...Array(1_500).keys()]);
  });

  test("a worker runs large due jobs that follow many small ones", async () => {
    const { ran, work, jobs, untilReady } = await setUp({ concurrency: 4 });
    await fill(jobs, work, 50, (n) => ({ body: n, delay: 1 }));
    const large = "x".repeat(900_000);
    for (let n = 0; n < sized(8, 80); n += 1) await jobs.enqueue(work, large, { delay: 1 });
    const count = 50 + sized(8, 80);
    await untilReady(count);
    const worker = meteredApp(nats, [work], { log() {} }).jobs;
    await worker.start();
    await eventually(
      () => ran.length,
      (length) => length >= count,
    );
    await worker.close();
    expect(ran).toHaveLength(count);
  });

  // A connection breaks like this if the bodies are large, and the client or its link is slow.
  test.each([
    // Moves of small jobs grow again, so they reach this limit once more.
    ["read of many", 130, 0, 2, (text) => text.split("MSG.GET").length >= 60],
    ["read of ten large ones", 20, 300_000, 1, (text) => text.split("MSG.GET").length >= 10],
    ["write of 2 MB", 20, 300_000, 1, (text) => text.length >= 2_000_000],
  ])(
    "due jobs run although each %s loses its connection",
    async (_, count, bytes, cutsExpected, isTooMuch) => {
      const { ran, work, jobs, untilReady } = await setUp();
      await fill(jobs, work, count, (n) => ({ body: `${n}`.padEnd(bytes), delay: 1 }));
      await untilReady(count);
      let cuts = 0;
      const openWebSocket = (url) => {
        const socket = tappedBursts((text) => {
          if (socket.readyState !== WebSocket.OPEN || !isTooMuch(text)) return;
          cuts += 1;
          socket.close();
        })(url);
        return socket;
      };
      const worker = appOn(nats.connect({ openWebSocket }), work);
      await worker.start();
      await eventually(
        () => ran.length,
        (length) => length >= count || cuts > 2,
      );
      await worker.close();
      expect([new Set(ran).size, cuts]).toEqual([count, cutsExpected]);
    },
  );

  test("a cron's cost does not grow with the keys that wait", async () => {
    const bytes = [];
    for (const keys of sized([150, 600], [1_000, 10_000])) {
      const { work, jobs, cron } = await setUp({ limits: { perKey: { ordered: true } }, prefetch: 10 });
      await fill(jobs, work, 2 * keys, (n) => ({ body: n, key: `k${n % keys}` }));
      const report = await cron({ maxJobs: 10 });
      expect(report).toMatchObject({ acked: 10, leftReady: 2 * keys - 10, leftDelayed: 0 });
      bytes.push(report.bytes);
    }
    expect(bytes[1]).toBeLessThan(bytes[0] * 1.25);
  });

  test("a small key's job is the second to start, beside a long line of another key", async () => {
    const { ran, work, jobs, cron } = await setUp();
    await fill(jobs, work, sized(1_000, 10_000), (n) => ({ body: n, key: "big" }));
    await jobs.enqueue(work, "small", { key: "small" });
    await cron({ maxJobs: 3 });
    expect(ran).toEqual([0, "small", 1]);
  });

  test("a queue of plain jobs gets no state stream", async () => {
    const { work, jobs, cron, untilReady } = await setUp();
    await jobs.enqueueMany(work, [{ body: 1 }, { body: 2, delay: 1 }]);
    await untilReady(2);
    expect((await cron()).acked).toBe(2);
    expect((await nats.operator.api(`STREAM.INFO.EDDY_STATE_${work.name}`)).error.code).toBe(404);
  });
});
