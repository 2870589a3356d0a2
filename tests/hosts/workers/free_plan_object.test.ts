/** Tests the template `workers` on the free plan. */
import { expect, test } from "bun:test";
import { startTemplate } from "./free_plan.ts";
import { freePlanCases } from "./free_plan_cases.ts";

freePlanCases("objects", () => ({}));

test.each([
  ["a job", false, { calls: 60 }],
  ["a run", true, { calls: 60, perStep: 12, by: "sdk" }],
] as const)("%s with 60 calls finishes, and repeats none", async (_, workflow, body) => {
  await using app = await startTemplate({ workflow, options: { maxAttempts: 1 } });
  await app.enqueue([body]);
  expect(await app.finish()).toBe(0);
  expect(new Set(app.calls).size).toBe(60);
  expect(app.calls).toHaveLength(60);
});

test("a job with endless calls that Eddy cannot see dies and says why, and the next ones run", async () => {
  await using app = await startTemplate({ options: { maxAttempts: 1, concurrency: 1 } });
  await app.enqueue([{ calls: 1e9, by: "binding" }, { calls: 1 }]);
  // A poll would renew the object's limits.
  while (new Set(app.calls.map((path) => path.split("/")[2])).size < 2) await app.work();
  expect(await app.finish()).toBe(1);
  expect(JSON.stringify(await app.get("/v1/queues/q0/dead"))).toContain("does not fit into one drain");
});
