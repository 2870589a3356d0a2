/** Ordinary handler code with steps, interrupted and continued. */
import { describe, expect, expectTypeOf, test } from "bun:test";
import { type Job, queue } from "../../../../src/mod.ts";
import { Producer } from "../../../support/parts.ts";
import { noStrayRejections, World } from "../../../support/world.ts";
import { fail, failOnce, run } from "./run.ts";

noStrayRejections();

const mails = queue("mails");

describe("a result", () => {
  test("does not change with the handler's copy", async () => {
    const { seen } = await run(async (job, seen) => {
      const order = await job.step("load", () => ({ total: 100 }));
      order.total += await job.step("shipping", () => 10);
      if (job.attempt < 3) fail();
      seen.push(order.total);
    });
    expect(seen).toEqual([110]);
  });

  test("has the type that it declares, in each attempt", async () => {
    const { seen } = await run(async (job, seen) => {
      const value = await job.step("a", () => ({
        at: new Date(0),
        by: new Map([[1, new Set([Infinity])]]),
        f() {},
      }));
      expectTypeOf(value).toEqualTypeOf<{ at: string; by: Map<number, Set<number>> }>();
      const missing = await job.step("b", () => [1].at(5));
      expectTypeOf(missing).toEqualTypeOf<number | null>();
      seen.push([value, missing]);
      failOnce(job);
    });
    const expected = [{ at: "1970-01-01T00:00:00.000Z", by: new Map([[1, new Set([Infinity])]]) }, null];
    expect(seen).toEqual([expected, expected]);
  });

  const cycle = new Set();
  test.each([
    ["a BigInt", { id: 1n }],
    ["a cycle", cycle.add(cycle)],
    ["300 kB", "x".repeat(300_000)],
  ])("with %s ends the job at once, even if the error is caught", async (_, value) => {
    const { seen, dead } = await run(async (job, seen) => {
      await job.step("charge", () => seen.push("charge") && value).catch(() => {});
      await job.step("fallback", () => seen.push("fallback")).catch(() => {});
    });
    expect(seen).toEqual(["charge"]);
    expect(dead).toContain("Cannot save the result of step charge");
  });

  test("of an earlier release is used, also within another step", async () => {
    const saved = JSON.stringify({ version: 1_000_002, steps: { "order #1": 1, inner: 2 } });
    const { seen } = await run(
      async (job, seen) => {
        seen.push(await job.step("order #1", fail), await job.step("outer", () => job.step("inner", fail)));
        failOnce(job);
      },
      { saved },
    );
    expect(seen).toEqual([1, 2, 1, 2]);
  });
});

describe("follow-ups", () => {
  test("are saved with their step, and keep the order of their calls", async () => {
    const ended = await run(async (job) => {
      await job.enqueue(mails, 1);
      await job.step("outer", async () => {
        await job.enqueue(mails, 2);
        await job.step("inner", () => void job.enqueue(mails, 3));
        await job.enqueue(mails, 4);
      });
      await job.step("failing", async () => (await job.enqueue(mails, 5)) && failOnce(job));
      await job.enqueue(mails, 6);
    });
    expect(ended.mails.map(({ body }) => Number(body))).toEqual([1, 2, 3, 4, 5, 6]);
  });

  test("keep the id that a step has seen", async () => {
    const ended = await run(async (job, seen) => {
      const id = await job.enqueue(mails, 1);
      await job.step("remember", () => seen.push(id));
      failOnce(job);
    });
    expect(ended.seen).toEqual(ended.mails.map(({ id }) => id));
  });
});

describe("parallel steps", () => {
  test("finish when a sibling throws", async () => {
    const { seen } = await run((job, seen, sleep) =>
      Promise.all([
        job.step("charge", () => sleep(40_000).then(() => seen.push("charge"))),
        job.step("reserve", () => sleep(50).then(() => failOnce(job))),
      ]),
    );
    expect(seen).toEqual(["charge"]);
  });

  test("have the same winner in each attempt", async () => {
    const { seen } = await run(async (job, seen, sleep) => {
      seen.push(await Promise.race([50, 10].map((ms) => job.step(`${ms}`, () => sleep(ms).then(() => ms)))));
      await sleep(100);
      failOnce(job);
    });
    expect(seen).toEqual([10, 10]);
  });

  test("with one name are not mixed up when their list has changed", async () => {
    const { seen, dead } = await run(async (job, seen) => {
      const list = job.attempt === 1 ? ["a", "b", "c"] : ["b", "c"];
      seen.push(await Promise.all(list.map((to) => job.step("send", () => to))));
      failOnce(job);
    });
    expect(seen).toEqual([["a", "b", "c"]]);
    expect(dead).toContain('Steps named "send"');
  });

  test("with one name and no fixed order are not mixed up", async () => {
    const { seen, dead } = await run(async (job, seen, sleep) => {
      const branch = async (n: number) => {
        await sleep(job.attempt === 1 ? n : 5 - n);
        return job.step("send", () => sleep(20).then(() => n));
      };
      seen.push(await Promise.all([1, 2].map(branch)));
      failOnce(job);
    });
    expect(seen).toEqual([[1, 2]]);
    expect(dead).toContain('Steps named "send"');
  });
});

describe("a failed step", () => {
  class Declined extends Error {
    response = { status: 402, headers: { "x-key": "hush" } };
  }

  test("that was caught throws the same error again, without running", async () => {
    const { seen, sent } = await run(async (job, seen) => {
      try {
        await job.step("card", () => seen.push("card") && fail(new Declined("no funds")));
      } catch (error) {
        if (!(error instanceof Declined)) throw error;
        await job.step("invoice", () => seen.push("invoice"));
        if (job.attempt < 4) fail();
        seen.push(error.message, error.response.status);
      }
    });
    expect(seen).toEqual(["card", "invoice", "no funds", 402]);
    expect(sent).not.toContain("hush");
  });

  test.each([
    ["itself", (error: unknown) => error],
    ["as a cause", (cause: unknown) => new Error("failed", { cause })],
    ["in a list", (error: unknown) => new AggregateError([error])],
  ])("runs again if the handler throws its error %s", async (_, wrap) => {
    const { seen } = await run(async (job, seen) => {
      await job
        .step("a", () => seen.push(job.attempt) && failOnce(job))
        .catch(async (error) => {
          await job.step("alert", () => seen.push("alert"));
          throw wrap(error);
        });
    });
    expect(seen).toEqual([1, "alert", 2]);
  });

  test.each([
    ["throws", () => fail(new Error("some failed"))],
    ["asks for a retry", (job: Job) => job.retry()],
  ])("runs again if its loop counts failures and %s", async (_, end) => {
    const { seen, dead } = await run(async (job, seen) => {
      let failed = 0;
      for (const to of [1, 2, 3, 4])
        await job.step("send", () => (to % 2 && failOnce(job)) || seen.push(to)).catch(() => failed++);
      if (failed > 0) end(job);
    });
    expect([seen, dead]).toEqual([[2, 4, 1, 3], undefined]);
  });

  test.each([
    [true, undefined],
    [false, expect.stringContaining("Step card succeeded after step invoice had run in its place")],
  ])("whose class only another process has seen runs again (fails: %p)", async (fails, expected) => {
    const card = { order: 1, error: { value: { "eddy:class": "Elsewhere Error" } }, next: "invoice" };
    const saved = JSON.stringify({
      version: 1_000_003,
      steps: { invoice: 1 },
      records: { card, invoice: { order: 2 } },
    });
    const { seen, dead } = await run(
      async (job, seen) => {
        await job
          .step("card", () => seen.push("card") && fails && fail(new Declined()))
          .catch((error) => (error instanceof Declined ? job.step("invoice", fail) : fail(error)));
      },
      { saved },
      { maxAttempts: 1 },
    );
    expect([seen, dead]).toEqual([["card"], expected]);
  });
});

test("repeated names are numbered", async () => {
  const { seen, sent } = await run(async (job, seen) => {
    for (const n of [1, 2, 3]) seen.push(await job.step("send", () => n * job.attempt));
    failOnce(job);
  });
  expect(seen).toEqual([1, 2, 3, 1, 2, 3]);
  expect(sent).toContain('"send #3":3');
});

test("a job goes on after a deploy has removed one of its steps", async () => {
  const { seen } = await run(async (job, seen) => {
    if (job.attempt === 1) await job.step("old", () => 0);
    seen.push(await job.step("kept", () => job.attempt));
    failOnce(job);
  });
  expect(seen).toEqual([1, 1]);
});

test("a half-done job does not expire", async () => {
  const { seen } = await run(
    async (job, seen, sleep) => {
      await job.step("a", () => sleep(200));
      failOnce(job);
      seen.push("done");
    },
    { headers: { "eddy-expires-ms": "100" } },
  );
  expect(seen).toEqual(["done"]);
});

test("200 steps of 1 kB send each result once", async () => {
  const { sent } = await run(async (job) => {
    for (let n = 0; n < 200; n++) await job.step(`part ${n}`, () => "x".repeat(1_000));
  });
  expect(sent.length).toBeWithin(200_000, 220_000);
});

test("progress does not pile up in the store", async () => {
  const world = new World();
  const [id] = await world.add(1);
  const worker = await world.start(async (job) => {
    await job.step("a", () => 1);
    for (let n = 0; n < 500; n++) {
      job.progress({ n, text: "x".repeat(1_000) });
      await world.platform.sleep(2_000);
    }
  });
  await world.platform.pass(999_500);
  expect((await world.peek("held"))[0]?.saved?.length).toBeLessThan(55_000);
  const producer = new Producer({ broker: world.broker.engine, platform: world.platform });
  expect(await producer.find(queue("work"), id as string)).toMatchObject({
    steps: { a: 1 },
    progress: { n: 499 },
  });
  await world.platform.run(worker.stop());
});
