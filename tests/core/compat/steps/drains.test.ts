/** Steps that a drain's budget interrupts. */

import { expect, test } from "bun:test";
import type { Job } from "../../../../src/mod.ts";
import { define, drained } from "../../../support/draining.ts";
import { inFirstAttempt, SPARE_ATTEMPT } from "../../../support/first_attempt.ts";
import { noStrayRejections, World } from "../../../support/world.ts";

noStrayRejections();

const numbers = Array.from({ length: 120 }, (_, n) => String(n));
const call = (job: Job, n: string) =>
  job.fetch(`http://127.0.0.1/${n}`).then(
    () => n,
    () => "failed",
  );

test.each([
  ["parallel steps", (job: Job) => Promise.all(numbers.map((n) => job.step("call", () => call(job, n))))],
  [
    "inner steps",
    (job: Job) =>
      job.step("all", async () => {
        const results = [];
        for (const n of numbers)
          results.push(await job.step("call", () => call(job, n)).catch(() => "failed"));
        return results;
      }),
  ],
])("%s that catch all errors send each request once, and save no refusal", async (_, handler) => {
  const sent: string[] = [];
  const fetch = async (url: unknown, init?: RequestInit) => {
    sent.push(String(url));
    await world.platform.sleep(10 + (sent.length % 7));
    init?.signal?.throwIfAborted();
    return new Response();
  };
  const world = new World({ roundTripMs: 4, simulated: { fetch, limits: { connections: 6 } } });
  await world.add(1);
  let results: unknown;
  const definition = define(
    inFirstAttempt(async (job) => {
      results = await handler(job);
    }),
    SPARE_ATTEMPT,
  );
  for (let run = 0; run < 10; run++) await drained(world, definition, { budget: { maxRequests: 50 } });
  expect(results).toEqual(numbers);
  expect(sent).toHaveLength(numbers.length);
});

test("a job that is cancelled in a drain starts no further step", async () => {
  const world = new World({ roundTripMs: 4, lacks: ["wake"] });
  await world.add(1);
  const started: number[] = [];
  const definition = define(async (job) => {
    for (const n of [1, 2, 3, 4])
      await job.step("part", async () => {
        started.push(n);
        if (n === 2) await (await world.engineQueue()).cancel?.(job.id);
        await world.platform.sleep(700);
      });
  });
  expect(await drained(world, definition)).toMatchObject({ cancelled: 1 });
  expect(started).toEqual([1, 2]);
});
