/** A workflow's `dedupeWindow` takes effect, or is refused. */
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { testJobs } from "../../../runtimes/testing.ts";

test.each([0, "10m", "24h"])(
  "a window of %p is refused, because the run's record outlasts it",
  (dedupeWindow) => {
    expect(() => queue("orders", { dedupeWindow }).workflow(() => {})).toThrow(
      "The dedupeWindow for queue orders would have no effect",
    );
  },
);

test.each([
  [24, { keepDone: { for: "24h" } }],
  [240, {}],
])("a window of %d hours keeps the id for just that long", async (hours, options) => {
  const orders = queue("orders", { dedupeWindow: `${hours}h` }).workflow(() => {}, options);
  const jobs = createJobs({ queues: [orders] });
  await using app = testJobs(jobs);
  const isDuplicate = async () => (await jobs.enqueue(orders, null, { id: "o" })).duplicate;
  await isDuplicate();
  await app.pass(`${hours - 1}h`);
  expect(await isDuplicate()).toBe(true);
  await app.pass("2h");
  expect(await isDuplicate()).toBe(false);
});
