// needs: history
/** Runs today's worker on adapters that were written for the port of an earlier release. */
import { expect, test } from "bun:test";
import { symlinkSync } from "node:fs";
import { resolve } from "node:path";
import { bunPlatform } from "../../runtimes/bun/mod.ts";
import { PermanentError, queue } from "../../src/mod.ts";
import { defineWorker, drain, Producer, startWorker } from "../support/parts.ts";
import { scratch } from "../surfaces/cli/process.ts";

const ROOT = resolve(import.meta.dir, "../..");

test.each([
  "849d2178",
  "e183adf3",
  "2f20e1ae",
  "87c04888",
  "8cfdef4d",
  "23faddf0",
  "99d39dbd",
  "8ee1cb49",
  "32f92b50",
  "db390414",
  "8689419b",
])("the SQLite adapter of %s", async (commit) => {
  await using folder = await scratch();
  await Bun.$`git -C ${ROOT} archive ${commit} src adapters | tar -xC ${folder.path}`;
  symlinkSync(`${ROOT}/node_modules`, folder.file("node_modules"));
  const { SqliteBroker } = await import(folder.file("adapters/sqlite/mod.ts"));
  const { bunSqlite } = await import(folder.file("adapters/sqlite/bun_driver.ts"));
  const broker = new SqliteBroker({ database: bunSqlite({ file: folder.file("jobs.sqlite") }) });
  const deps = { broker, platform: bunPlatform() };
  const retried = Promise.withResolvers<number>();
  const work = queue<string>("work");
  const handler = work.handle((job) => {
    if (job.body === "bad") throw new PermanentError("bad");
    if (job.attempt > 1) retried.resolve(job.attempt);
    else if (job.body === "flaky") job.retry({ delayMs: 1 });
  });
  const worker = defineWorker({ queues: [handler], log: () => {} });
  const producer = new Producer(deps);

  for (const body of ["good", "bad"]) await producer.enqueue(work, body);
  expect(await drain(worker, deps)).toMatchObject({ acked: 1, dead: 1, left: 0 });

  const running = await startWorker(worker, deps);
  await producer.enqueue(work, "flaky");
  expect(await retried.promise).toBe(2);
  await running.stop();
  await broker.close();
});
