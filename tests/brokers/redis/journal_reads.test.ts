/** A drain counts the requests that read a run's journal. */
import { afterAll, expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";

const redis = await startRedisOverHttp();
afterAll(() => redis.stop());

test("a run whose journal does not fit the requests that are left waits for the next drain", async () => {
  const runs = queue("runs").workflow(
    async (run) => {
      if (run.body === "small") {
        for (let n = 0; n < 16; n += 1) await run.step("count", () => n);
        return;
      }
      // Such a journal takes several requests to read.
      for (let n = 0; n < 16; n += 1) await run.step("load", () => "x".repeat(1_000_000));
      await run.waitFor("go");
    },
    { concurrency: 1 },
  );
  const errors = [];
  /** A new app has no journal in its cache. */
  async function withApp(use) {
    const jobs = createJobs({
      queues: [runs],
      broker: () => redis.connect(),
      log: () => {},
      onError: (error) => errors.push(error),
    });
    return await use(jobs).finally(() => jobs.close());
  }
  await withApp(async (jobs) => {
    await jobs.enqueue(runs, "large", { id: "large" });
    await jobs.drain();
    await jobs.enqueue(runs, "small", { priority: "high" });
    await jobs.signal(runs, "large", "go");
  });

  // The small run leaves enough for a claim, and not for the whole journal.
  const maxRequests = 23;
  const report = await withApp((jobs) => jobs.drain({ budget: { maxRequests } }));
  expect(report).toMatchObject({ jobs: 2, acked: 1, released: 1, lost: 0 });
  expect(report.requests).toBeLessThanOrEqual(maxRequests);
  expect(await withApp((jobs) => jobs.drain())).toMatchObject({ acked: 1 });
  expect(errors).toEqual([]);
});
