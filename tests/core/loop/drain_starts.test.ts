/** Tests that a drain starts only the jobs that it can finish, and says so if it could not. */

import { describe, expect, test } from "bun:test";
import { AsyncLocalStorage } from "node:async_hooks";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { platformAlone } from "../../../runtimes/platform/cloudflare.ts";
import { seededRandom } from "../../../runtimes/simulated.ts";
import { drained } from "../../support/draining.ts";
import { inFirstAttempt, SPARE_ATTEMPT } from "../../support/first_attempt.ts";
import { noStrayRejections, World } from "../../support/world.ts";

noStrayRejections();

const NO_MEMO = { lacks: ["exchange", "memo"], counts: false };
const BROKERS = [
  ["with memos", {}],
  ["without memos", NO_MEMO],
];

function newWorld(broker = {}, seed = 1) {
  const fetch = () => world.platform.sleep(20).then(() => new Response());
  const world = new World({ ...broker, roundTripMs: 4, simulated: { fetch, seed } });
  return world;
}

async function call(job, times) {
  for (let index = 0; index < times; index++) await job.fetch("http://127.0.0.1/");
}

/** Runs drains a minute apart. If `queues` is a function, each is like a new process. */
async function crons(world, queues, budget, count) {
  const [reports, warnings] = [[], []];
  const log = (_, message) => void (message.startsWith("The drain") && warnings.push(message));
  const warm = typeof queues === "function" ? undefined : createJobs({ queues, log });
  for (let cron = 0; cron < count; cron++) {
    const jobs = warm ?? createJobs({ queues: queues(), log });
    reports.push(await drained(world, jobs.worker(), { budget }));
    await world.platform.pass(60_000);
  }
  const sum = (name) => reports.reduce((total, report) => total + report[name], 0);
  return { reports, warnings, ended: sum("acked"), cutShort: sum("jobs") - sum("acked") };
}

describe.each(BROKERS)("on a broker %s", (_, broker) => {
  const TIMES = {
    "0.7 s, and every sixth 9 s": (number) => (number % 6 === 5 ? 9_000 : 700),
    "1 to 8 s": (_, random) => 1_000 + 7_000 * random(),
  };
  // The last column has the jobs that 0.6.0 ended.
  test.each([
    ["0.7 s, and every sixth 9 s", 1, 184],
    ["0.7 s, and every sixth 9 s", 10, 1_840],
    ["1 to 8 s", 1, 81],
    ["1 to 8 s", 10, 826],
  ])("jobs of %s in %d slots are not cut off", async (times, concurrency, endedBefore) => {
    const world = newWorld(broker);
    const random = seededRandom(1);
    const ids = await world.add(250 * concurrency);
    const ms = new Map(ids.map((id, number) => [id, TIMES[times](number, random)]));
    const work = queue("work").handle(({ id }) => world.platform.sleep(ms.get(id)), { concurrency });
    const { ended, cutShort } = await crons(world, [work], { maxTime: 50_000 }, 8);
    console.log(`${times}, ${concurrency} slots: ${ended} ended, ${cutShort} cut off`);
    expect(cutShort).toBeLessThanOrEqual(ended / 100);
    expect(ended).toBeGreaterThanOrEqual(0.85 * endedBefore);
  });

  test.each([
    ["time", { maxTime: 50_000 }, (world, _, cost) => world.platform.sleep(1_000 * cost)],
    ["requests", { maxRequests: 50 }, (_, job, cost) => call(job, cost)],
  ])("one job that takes nearly all %s hardly slows the next drains", async (_, budget, spend) => {
    const endedAfter = async (firstCost) => {
      const world = newWorld(broker);
      await world.add(1_000);
      const work = queue("work").handle((job) => spend(world, job, job.id === "job0" ? firstCost : 1));
      return (await crons(world, [work], budget, 18)).reports.map(({ acked }) => acked);
    };
    const [usual, slowed] = [await endedAfter(1), await endedAfter(40)];
    // That job had the first drain to itself, so the claims begin to grow one drain later.
    for (const cron of [1, 2, 3]) expect(slowed[cron]).toBeGreaterThanOrEqual(0.85 * usual[cron - 1]);
    expect(slowed.at(-1)).toBe(usual.at(-1));
  });

  test("a batch with uneven requests shrinks to what the drain can finish", async () => {
    const world = newWorld(broker);
    await world.add(200);
    const work = queue("work").handleBatch(
      async (batch) => {
        for (const job of batch) await call(job, /[49]$/.test(job.id) ? 5 : 1);
      },
      { batchSize: 50 },
    );
    const { ended, cutShort } = await crons(world, [work], { maxRequests: 50 }, 11);
    expect([ended, cutShort]).toEqual([200, 0]);
  });

  const REQUESTS = {
    "8": () => 8,
    "12": () => 12,
    "6 to 8": (_, random) => 6 + Math.floor(3 * random()),
    "1 for each job": (jobs) => jobs,
    "4, and 1 for each job": (jobs) => 4 + jobs,
  };
  test.each([
    ["8", 45],
    ["12", 45],
    ["6 to 8", 45],
    ["1 for each job", 30],
    ["4, and 1 for each job", 24],
  ])("free crons whose batches make requests (%s) keep up with %d jobs a minute", async (kind, jobs) => {
    for (const options of [{ batchSize: 100 }, { batchSize: 20, concurrency: 4 }]) {
      const [world, random] = [newWorld(broker), seededRandom(1)];
      const handle = (batch) => call(batch[0], REQUESTS[kind](batch.length, random));
      const worker = createJobs({ queues: [queue("work").handleBatch(handle, options)], log() {} }).worker();
      for (let minute = 0; minute < 30; minute++) {
        await world.add(jobs);
        const report = await drained(world, worker, { budget: { maxRequests: 50, maxJobs: 50 } });
        expect(report.acked).toBe(report.jobs);
      }
      expect(await world.sizes()).toMatchObject({ ready: 0, delayed: 0, dead: 0 });
    }
  });

  test("a drain that begins with a large batch still knows that a small one is costly", async () => {
    const world = newWorld(broker);
    const work = queue("work").handleBatch((batch) => call(batch[0], 15 + batch.length), { batchSize: 100 });
    await world.add(100);
    const { ended, warnings } = await crons(world, [work], { maxRequests: 50 }, 16);
    expect([ended, warnings]).toEqual([100, []]);
  });

  test("a batch that begins to make a request for each job is cut short only once", async () => {
    const world = newWorld(broker);
    let started = 0;
    const handle = (batch) => {
      started += batch.length;
      return call(batch[0], started > 500 ? batch.length : 8);
    };
    const work = queue("work").handleBatch(handle, { batchSize: 100 });
    await world.add(700);
    const { ended, warnings } = await crons(world, [work], { maxRequests: 50 }, 16);
    expect([ended, warnings.length]).toEqual([700, 1]);
  });

  test("a batch whose time does not depend on its size grows to its full size", async () => {
    const world = newWorld(broker);
    await world.add(900);
    const work = queue("work").handleBatch(() => world.platform.sleep(15_000), { batchSize: 50 });
    expect((await crons(world, [work], { maxTime: 50_000 }, 10)).reports.at(-1).acked).toBeGreaterThanOrEqual(
      50,
    );
  });

  test("runs side by side stop between their steps, and repeat no request", async () => {
    const world = newWorld(broker);
    const meter = new AsyncLocalStorage();
    world.platform.requestMeter = { intercept: (one, run) => meter.run(one, run), isLimitError: () => false };
    await world.add(10);
    let sent = 0;
    const send = (url) => ++sent && world.platform.fetch(url);
    const job = { fetch: (url) => meter.getStore()(send, url) };
    const work = queue("work").workflow(
      async (run) => {
        for (const name of "abcdefghij") await run.step(name, () => call(job, 3));
      },
      { concurrency: 10 },
    );
    const { ended, warnings } = await crons(world, [work], { maxRequests: 50 }, 14);
    expect([ended, sent, warnings]).toEqual([10, 300, []]);
  });

  test("no guess makes a queue's first job wait for the slow jobs of others", async () => {
    const world = newWorld(broker);
    const slow = (job) => call(job, 1).then(() => world.platform.sleep(30_000));
    const queues = [..."abcde"].map((name) => queue(name).handle(slow));
    for (const name of "abcde") await world.add(5, {}, name);
    const { ended, cutShort } = await crons(world, queues, { maxTime: 50_000, maxRequests: 50 }, 3);
    expect([ended, cutShort]).toEqual([15, 0]);
  });

  test("a job loses no attempt if an outage has taken the time that it needed", async () => {
    const world = newWorld(broker);
    await world.add(1);
    world.broker.fault = ({ at }) => (at < 3_000 ? "lost" : undefined);
    const work = queue("work").handle(inFirstAttempt(world.takes(21_000)), SPARE_ATTEMPT);
    expect((await crons(world, [work], { maxTime: 25_000 }, 2)).ended).toBe(1);
  });

  test("costly jobs get their turn beside a backlog of cheap ones, also in new processes", async () => {
    const world = newWorld(broker);
    await world.add(2_000, {}, "cheap");
    await world.add(3, {}, "costly");
    const options = { ...SPARE_ATTEMPT, concurrency: 10 };
    const queues = () => [
      queue("cheap").handle(
        inFirstAttempt((job) => call(job, 1)),
        options,
      ),
      queue("costly").handle(
        inFirstAttempt((job) => call(job, 35)),
        options,
      ),
    ];
    await crons(world, queues, { maxRequests: 50 }, 30);
    expect(await world.sizes("costly")).toMatchObject({ ready: 0, delayed: 0, dead: 0 });
    expect(await world.sizes("cheap")).toMatchObject({ dead: 0 });
  });

  test("jobs that fit no drain become dead letters, also in new processes", async () => {
    const world = newWorld(broker);
    await world.add(3);
    const queues = () => [queue("work").handle((job) => call(job, 60), { concurrency: 10, maxAttempts: 1 })];
    await crons(world, queues, { maxRequests: 50 }, 8);
    expect(await world.sizes()).toMatchObject({ ready: 0, dead: 3 });
  });

  test("jobs without requests get all slots once the first have ended", async () => {
    const world = newWorld(broker);
    await world.add(200);
    const work = queue("work").handle(world.takes(1_000), { concurrency: 40 });
    const { reports } = await crons(world, [work], { maxRequests: 50, maxJobs: 40 }, 2);
    expect(reports.map(({ acked, ms }) => `${acked} in ${Math.round(ms / 1_000)} s`)).toEqual([
      "40 in 2 s",
      "40 in 1 s",
    ]);
  });
});

test.each([50, 10_000])(
  "without memos and with %d requests, no job runs alone by chance",
  async (maxRequests) => {
    for (let seed = 1; seed <= 30; seed++) {
      const world = newWorld(NO_MEMO, seed);
      await world.add(2);
      const work = queue("work").handle(world.takes(1_000), { concurrency: 4 });
      const { reports, ended } = await crons(world, [work], { maxRequests }, 1);
      expect([ended, Math.round(reports[0].ms / 1_000)]).toEqual([2, 1]);
    }
  },
);

function ofWorker(trigger) {
  const { limits, endsAtWallMs } = platformAlone({ ctx: { waitUntil() {} }, trigger });
  return [{ wallMs: limits.wallMs }, endsAtWallMs];
}

describe("a drain that cuts jobs short", () => {
  test.each([
    ["budget.maxTime, which is 5000 ms", { maxTime: 5_000 }, (world) => world.platform.sleep(9_000)],
    ["budget.maxRequests, which is 50", { maxRequests: 50 }, (_, job) => call(job, 30)],
  ])("warns once, and names %s", async (setting, budget, spend) => {
    const world = newWorld();
    await world.add(3);
    const work = queue("work").handle((job) => spend(world, job), { concurrency: 3 });
    const { cutShort, warnings } = await crons(world, [work], budget, 1);
    expect([cutShort, warnings]).toEqual([3, [expect.stringContaining(setting)]]);
  });

  test.each([
    ["Vercel", { wallMs: 50_000 }, undefined, "Raise budget.maxTime, which is 50000 ms"],
    ["a Worker's request", ...ofWorker("request"), "Raise budget.maxTime, which is 60000 ms"],
    ["a Worker's cron", ...ofWorker("cron"), "The host allows no longer maxTime"],
  ])("advises a longer time only if the host allows one: %s", async (_, limits, endsAtWallMs, advice) => {
    const world = new World({ simulated: { limits } });
    Object.assign(world.platform, { endsAtWallMs });
    await world.add(1);
    const work = queue("work").handle(() => world.platform.sleep(limits.wallMs + 9_000));
    expect((await crons(world, [work], {}, 1)).warnings).toEqual([expect.stringContaining(advice)]);
  });

  test("does not warn of a run that stops between two steps", async () => {
    const world = newWorld();
    await world.add(1);
    const work = queue("work").workflow(async (run) => {
      for (const name of "abc") await run.step(name, () => world.platform.sleep(3_000));
    });
    expect(await crons(world, [work], { maxTime: 5_000 }, 3)).toMatchObject({
      ended: 1,
      cutShort: 2,
      warnings: [],
    });
  });
});
