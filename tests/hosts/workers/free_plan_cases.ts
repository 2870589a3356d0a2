/** The cases that both templates for Workers pass on the free plan. */
import { expect, test } from "bun:test";
import { SPARE_ATTEMPT } from "../../support/first_attempt.ts";
import { sharedTest } from "../../support/shared_test.ts";
import { sized } from "../../support/sized.ts";
import { startTemplate, type TemplateOptions } from "./free_plan.ts";
import type { Calls } from "./free_plan_worker.ts";

/** Returns jobs with 1 to 3 calls. */
const jobs = (length: number, by: NonNullable<Calls["by"]> = "fetch") =>
  Array.from({ length }, (_, index) => ({ calls: 1 + (index % 3), by }));

const keepingAttempts = (bodies: Calls[]) => bodies.map((body) => ({ ...body, keepsAttempts: true }));

export function freePlanCases(kind: "objects" | "Redis", store: () => TemplateOptions) {
  const testOnOne = sharedTest(kind, ["Redis", "objects"]);
  const start = (options: TemplateOptions = {}) => startTemplate({ ...store(), ...options });

  testOnOne(
    "jobs with 1 to 3 plain fetch calls are all done, and no call is repeated or refused",
    async () => {
      const [count, calls] = sized([100, 199], [1_000, 1_999]);
      await using app = await start();
      await app.enqueue(jobs(count));
      expect(await app.finish()).toBe(0);
      expect([new Set(app.calls).size, app.calls.length]).toEqual([calls, calls]);
      expect((await app.workerd.records()).filter(({ refused }) => refused > 0)).toEqual([]);
    },
    180_000,
  );

  testOnOne.each(["sdk", "redirect"] as const)(
    "calls by %s cost no attempt, and none is missed",
    async (by) => {
      await using app = await start({ options: { ...SPARE_ATTEMPT, concurrency: 8 } });
      await app.enqueue(
        keepingAttempts([...jobs(12, by), { calls: 20, by }, { calls: 20, by }, ...jobs(30, by)]),
      );
      expect(await app.finish()).toBe(0);
      expect(new Set(app.calls).size).toBe(124);
    },
  );

  testOnOne("requests that Eddy cannot see are learned", async () => {
    await using app = await start({ options: { lease: 3_000 } });
    const refusalsOf = async (count: number, totalCalls: number) => {
      await app.enqueue(jobs(count, "binding"));
      // `finish` polls the object, and each poll resets its request limit. So wait for the calls first.
      while (new Set(app.calls).size < totalCalls) await app.work();
      expect(await app.finish()).toBe(0);
      return (await app.workerd.records()).filter(({ refused }) => refused > 0);
    };
    expect(await refusalsOf(120, 240)).not.toEqual([]);
    expect(await refusalsOf(90, 420)).toEqual([]);
    expect(new Set(app.calls).size).toBe(420);
  });

  testOnOne.each([
    { requestsPerJob: 3, concurrency: 8, queues: 1 },
    { requestsPerJob: 12, concurrency: 8, queues: 1 },
    { requestsPerJob: 3, concurrency: 1, queues: 3 },
  ])("declared requests are never refused: %j", async ({ requestsPerJob, concurrency, queues }) => {
    const options = { maxAttempts: 1, concurrency };
    await using app = await start({ jobs: { budget: { requestsPerJob } }, options, queues });
    const bodies = Array(120 / requestsPerJob).fill({ calls: requestsPerJob, by: "binding" });
    for (let index = 0; index < queues; index++) await app.enqueue(bodies, `q${index}`);
    while (app.calls.length < 120 * queues) {
      await app.work();
      expect((await app.workerd.records()).filter(({ refused }) => refused > 0)).toEqual([]);
    }
    expect(await app.finish()).toBe(0);
    expect(new Set(app.calls).size).toBe(app.calls.length);
  });

  testOnOne("without the patch of fetch, job.fetch is still counted", async () => {
    await using app = await start({ jobs: { patchFetch: false }, options: { maxAttempts: 1 } });
    await app.enqueue(jobs(60, "job"));
    expect(await app.finish()).toBe(0);
    expect([new Set(app.calls).size, app.calls.length]).toEqual([120, 120]);
    expect((await app.workerd.records()).filter(({ refused }) => refused > 0)).toEqual([]);
  });

  test.each([
    [2, 60, 1],
    [10, 30, 0],
    [30, 30, 0],
  ])("with %d queues, a first job with %d calls blocks nothing", async (queues, calls, deadInCron) => {
    // In an object, a call waits for the next event if no request is left.
    const dead = store().redis ? deadInCron : 0;
    await using app = await start({ queues, options: { ...SPARE_ATTEMPT, backoff: { base: 0 } } });
    await app.enqueue(keepingAttempts([{ calls }, { calls: 1 }]));
    if (store().redis) for (let run = 0; run < 5; run++) await app.work();
    else await app.finish();
    const listed = await app.get<{ queues: unknown[] }>("/v1/queues");
    expect(listed.queues[0]).toMatchObject({ sizes: { ready: 0, dead } });
    // One run may be cut off, at worst before its last call. A whole run and the second job follow.
    expect(app.calls.length).toBeLessThanOrEqual(2 * calls);
  });

  test("none of 30 queues starves", async () => {
    await using app = await start({ queues: 30 });
    const names = Array.from({ length: 30 }, (_, index) => `q${index}`);
    for (const name of names) await app.enqueue(jobs(store().redis ? 60 : 3), name);
    if (store().redis) for (let run = 0; run < 10; run++) await app.work();
    else while (app.calls.length < 30 * 6) await app.work();
    expect(new Set(app.calls.map((path) => path.split("/")[1]))).toEqual(new Set(names));
    expect((await app.workerd.records()).filter(({ refused }) => refused > 0)).toEqual([]);
  });

  testOnOne("a free slot takes a new job while another runs", async () => {
    const second = Promise.withResolvers<void>();
    const onCall = async () => {
      if (app.calls.length > 1) return second.resolve();
      await Bun.sleep(100);
      await app.enqueue(jobs(1));
      await second.promise;
    };
    await using app = await start({ options: { concurrency: 2 }, onCall });
    await app.enqueue(jobs(1));
    expect(await app.finish()).toBe(0);
    expect(app.calls).toHaveLength(2);
  });

  testOnOne("handlers leave one of the six connections to the broker", async () => {
    const five = Promise.withResolvers<void>();
    let open = 0;
    let most = 0;
    const onCall = async () => {
      most = Math.max(most, ++open);
      if (open === 5) five.resolve();
      await five.promise;
      await Bun.sleep(100);
      open -= 1;
    };
    await using app = await start({ options: { concurrency: 20 }, onCall });
    await app.enqueue(Array(20).fill({ calls: 1 }));
    expect(await app.finish()).toBe(0);
    expect([most, app.calls.length]).toEqual([5, 20]);
  });
}
