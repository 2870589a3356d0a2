/** Failed steps that must not run again: behind a fallback, after an undo, and after their own attempts. */
import { describe, expect, test } from "bun:test";
import { type Job, JobTimeoutError, PermanentError } from "../../../../src/mod.ts";
import { noStrayRejections } from "../../../support/world.ts";
import { children, flow, HOSTS, parents } from "../waits/flow.ts";
import { fail } from "./run.ts";

noStrayRejections();

const retries = { maxAttempts: 8, backoff: () => 1 };

describe.each([
  ["threw a PermanentError", new PermanentError("declined"), undefined],
  ["used its attempts", new Error("declined"), { maxAttempts: 1 }],
])("behind a fallback, a step that %s stays failed", (_, declined, options) => {
  const ends: [string, (job: Job, error: Error) => unknown][] = [
    ["asks for retries", (job) => job.retry()],
    ["throws its own error", () => fail(new Error("no stock"))],
    ["quotes the error", (_, { message }) => fail(new Error(`Failed: ${message}`))],
    ["misses a field of the saved error", () => fail(new TypeError("undefined is not an object"))],
  ];
  test.each(ends)("if the handler %s", async (_, end) => {
    const { after, seen } = await flow(
      "worker",
      async (job, { see }) => {
        try {
          await job.step("card", () => see("card") && fail(declined), options);
        } catch (error) {
          await job.step("invoice", () => see("invoice"));
          if (job.attempt < 7) end(job, error as Error);
        }
      },
      retries,
    );
    expect([(await after())?.state, seen]).toEqual(["done", ["card", "invoice"]]);
  });
});

describe.each([...HOSTS])("in a %s", (host) => {
  const ends: [string, (error: Error, job: Job) => unknown][] = [
    ["has a cause", (cause) => fail(new PermanentError("rolled back", { cause }))],
    ["quotes the error", ({ message }) => fail(new PermanentError(`Rolled back: ${message}`))],
    [
      "follows job.deadLetter",
      (error, job) => {
        job.deadLetter("rolled back");
        throw error;
      },
    ],
  ];
  type Ship = (job: Job, ship: () => unknown) => Promise<unknown>;
  const ships: [string, Ship][] = [
    ["a step", (job, ship) => job.step("ship", ship)],
    ["a step with options", (job, ship) => job.step("ship", ship, { maxAttempts: 1 })],
    ["the second of two steps", (job, ship) => Promise.all([job.step("pack", fail), job.step("ship", ship)])],
    [
      "a step in its backoff",
      (job, ship) => Promise.all([job.step("ship", ship, { backoff: () => 1e6 }), job.step("pack", fail)]),
    ],
  ];
  describe.each(ships)("a redrive does not reopen %s after an undo", (_, start) => {
    test.each(ends)("whose error %s", async (_, end) => {
      let isDown = true;
      const { after, seen, producer } = await flow(host, async (job, { see }) => {
        await job.step("charge", () => see("charge"));
        try {
          await start(job, () => (isDown ? fail() : see("ship")));
        } catch (error) {
          await job.step("refund", () => see("refund"));
          end(error as Error, job);
        }
      });
      for (let redrives = 0; redrives < 3; redrives++) {
        expect([(await after())?.state, seen]).toEqual(["dead", ["charge", "refund"]]);
        isDown = false;
        await producer.runNow(parents, "p");
      }
    });
  });

  test("a redrive does not start a child again after an undo", async () => {
    const { after, seen, producer } = await flow(
      host,
      (job, { see }) =>
        job.invoke("ship", children, 1).catch(async (cause) => {
          await job.step("refund", () => see("refund"));
          throw new PermanentError("rolled back", { cause });
        }),
      { child: (_, { see }) => see("ship") && fail() },
    );
    await after();
    await producer.runNow(parents, "p");
    expect([(await after())?.state, seen]).toEqual(["dead", ["ship", "refund"]]);
  });

  test("a redrive runs a step again if nothing followed its PermanentError", async () => {
    let isDown = true;
    const { after, seen, producer } = await flow(host, async (job, { see }) => {
      await job.step("optional", () => see("optional") && fail()).catch(() => {});
      const charge = job.step("charge", () => (isDown ? fail(new PermanentError("down")) : see("charge")));
      await Promise.all([charge, job.step("mail", () => see("mail"))]);
    });
    await after();
    isDown = false;
    await producer.runNow(parents, "p");
    expect([(await after())?.state, seen]).toEqual(["done", ["optional", "mail", "charge"]]);
  });

  test("a redrive runs a step again whose PermanentError only a wait has outlived", async () => {
    let isDown = true;
    const { after, producer } = await flow(host, async (job) => {
      const charge = job.step("charge", () => isDown && fail(new PermanentError("down")));
      await Promise.allSettled([charge, job.sleep("nap", "5s")]);
      await charge;
    });
    expect((await after())?.state).toBe("dead");
    isDown = false;
    await producer.runNow(parents, "p");
    expect((await after())?.state).toBe("done");
  });

  test("a dead letter warns of the follow-ups that its steps have enqueued", async () => {
    const { after, warnings } = await flow(host, async (job) => {
      await job.step("refund", () => job.enqueue(children, 1));
      throw new PermanentError("rolled back");
    });
    expect([(await after())?.state, warnings]).toMatchObject(["dead", [{ steps: "refund" }]]);
  });

  test("a step with its own attempts that ends just after the timeout costs the job none", async () => {
    const { after } = await flow(host, (job, { io }) => job.step("slow", () => io(200), { maxAttempts: 1 }), {
      timeoutMs: 100,
    });
    expect((await after())?.state).toBe("done");
  });

  const hangs: [string, (job: Job) => Promise<void>][] = [
    ["ignores", () => new Promise(() => {})],
    ["heeds", ({ signal }) => new Promise((_, reject) => signal.addEventListener("abort", reject))],
  ];
  describe.each(hangs)("a step that %s its timeout", (_, hang) => {
    test.each([
      [1, 5],
      [4, 1],
    ])("runs %d times if it has that many attempts, and the queue %d", async (own, maxAttempts) => {
      const { after, seen, producer } = await flow(
        host,
        (job, { see }) => job.step("transfer", () => see(job) && hang(job), { maxAttempts: own }),
        { timeoutMs: 100, maxAttempts },
      );
      for (const redrives of [1, 2]) {
        for (let minutes = 0; minutes < 5; minutes++) await after();
        const job = await after();
        expect([job?.state, seen.length]).toEqual(["dead", own * redrives]);
        expect(job?.failure?.message).toContain("timeout of 100 ms");
        await producer.runNow(parents, "p");
      }
    });

    test("throws an error that the handler can catch", async () => {
      const { after } = await flow(
        host,
        (job) =>
          job
            .step("transfer", () => hang(job), { maxAttempts: 1 })
            .catch((error) => job.step("ask", () => error instanceof JobTimeoutError)),
        { timeoutMs: 100 },
      );
      await after();
      expect((await after())?.result).toBe(true);
    });
  });
});
