import { expect, test } from "bun:test";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";

test("the maxJobs of createJobs holds for the HTTP API's drain", async () => {
  const work = queue("work").handle(() => {});
  const jobs = createJobs({ queues: [work], broker: "memory:", budget: { maxJobs: 3 }, log() {} });
  await using _ = { [Symbol.asyncDispose]: jobs.close };
  await jobs.enqueueMany(work, Array(10).fill({ body: 0 }));
  const request = new Request("http://localhost/v1/drain", {
    method: "POST",
    headers: { authorization: "Bearer secret" },
  });
  expect(await (await jobs.dashboard({ token: "secret" })(request)).json()).toMatchObject({ acked: 3 });
});

test("the maxJobs of createJobs holds for all partitions together, unless a drain has its own", async () => {
  const work = queue("work").handle(() => {});
  const clock = { now: Date.now, wallNow: Date.now };
  const partitions = { a: () => new MemoryBroker(clock), b: () => new MemoryBroker(clock) };
  const jobs = createJobs({ queues: [work], partitions, budget: { maxJobs: 3 }, log() {} });
  await using _ = { [Symbol.asyncDispose]: jobs.close };
  for (const partition of jobs.partitions) await partition.enqueueMany(work, Array(10).fill({ body: 0 }));
  expect(await jobs.drain()).toMatchObject({ acked: 3, stopped: "jobs" });
  expect(await jobs.drain({ budget: { maxJobs: 5 } })).toMatchObject({ acked: 5 });
});
