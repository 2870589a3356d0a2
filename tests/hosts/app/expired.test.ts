// needs: redis
/** A drain tells expired jobs from those that it ran. */
import { afterAll, expect, test } from "bun:test";
import { queue } from "../../../runtimes/app/mod.ts";
import { readable } from "../../../runtimes/cli/commands/drain.ts";
import { outcomesOf } from "../../../src/worker/drain/report_words.ts";
import { drainCounts } from "../../../src/worker/history/entries.ts";
import { startRedis } from "../../support/redis_server.ts";
import { scratchJobs } from "./scratch.ts";

const redis = await startRedis({ persist: true });
afterAll(() => redis.stop());
const { create } = scratchJobs();
const mails = queue<number>("mails").handle(() => {});

test("the report and the history count expired jobs, unless there are none", async () => {
  const jobs = create({ queues: [mails], broker: redis.url, log() {} });
  await jobs.enqueue(mails, 1, { expires: 1 });
  await jobs.enqueue(mails, 2);
  await Bun.sleep(20);
  const report = await jobs.drain();
  expect(report).toMatchObject({ jobs: 1, acked: 2, expired: 1 });
  expect(readable(report)).toContain(": 1 done, 1 expired. ");

  const route = jobs.dashboard({ authorize: () => true });
  const { drains } = await (await route(new Request("http://localhost/v1/history"))).json();
  expect(drains.map(({ report }) => outcomesOf(report))).toEqual([["1 done", "1 expired"]]);

  await jobs.enqueue(mails, 3);
  expect(await jobs.drain()).not.toHaveProperty("expired");
});

test("an expired run does not count as done, and keeps its record", async () => {
  const orders = queue("orders").workflow((run) => run.step("ship", () => "shipped"));
  const jobs = create({ queues: [orders], broker: redis.url, log() {} });
  const { id } = await jobs.enqueue(orders, 1, { expires: 1 });
  await jobs.enqueue(orders, 2);
  await Bun.sleep(20);
  expect(outcomesOf(await jobs.drain())).toEqual(["1 done", "1 expired"]);
  await expect(jobs.result(orders, id)).rejects.toThrow("was cancelled");
});

test("the stored counts of earlier releases keep their meaning", () => {
  const counts = { jobs: 1, acked: 2, retried: 3, dead: 4, released: 5, cancelled: 6, lost: 7, abandoned: 8 };
  const ofRuns = { ...counts, failedSteps: 9, blocked: 10, notUndone: 11 };
  for (const stored of [counts, ofRuns]) expect(drainCounts(Object.values(stored))).toEqual(stored);
});
