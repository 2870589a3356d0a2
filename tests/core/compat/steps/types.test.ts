/** The type of a step's result, in generic code and elsewhere. `tests/core/types.test.ts` compiles this file. */
import { expect, expectTypeOf, test } from "bun:test";
import type { Job, StepResult } from "../../../../src/mod.ts";
import { run } from "./run.ts";

function plain<T>(job: Job, work: () => Promise<T>): Promise<T> {
  return job.step("a", work);
}
async function awaited<T>(job: Job, work: () => T | Promise<T>): Promise<T> {
  const value = await job.step("a", async () => await work());
  return value;
}
function listed<T>(job: Job, work: () => Promise<T[]>): Promise<T[]> {
  return job.step("a", work, { maxAttempts: 2 });
}
function wrapped<T extends { id: string }>(job: Job, value: T): Promise<{ value: T }> {
  return job.step("a", () => ({ value }));
}
function exact<T>(job: Job, work: () => Promise<T>): Promise<StepResult<T>> {
  return job.step<T>("a", work);
}

test("generic wrappers compile, and known types stay exact", async () => {
  const { seen } = await run(async (job, seen) => {
    expectTypeOf(await job.step("date", () => new Date(0))).toEqualTypeOf<string>();
    expectTypeOf(await job.step<Date>("date", async () => new Date(0))).toEqualTypeOf<string>();
    expectTypeOf(await job.step("bytes", () => ({ a: Uint8Array.of(1) }))).toEqualTypeOf<{
      a: Uint8Array<ArrayBuffer>;
    }>();
    seen.push(
      await plain(job, async () => 1),
      await awaited(job, () => 2),
      await listed(job, async () => [3]),
      await wrapped(job, { id: "4" }),
      await exact(job, async () => 5),
    );
  });
  expect(seen).toEqual([1, 2, [3], { value: { id: "4" } }, 5]);
});
