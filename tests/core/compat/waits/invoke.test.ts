import { describe, expect, test } from "bun:test";
import type { ChildFailedError, JobDetails } from "../../../../src/mod.ts";
import { noStrayRejections } from "../../../support/world.ts";
import { fail } from "../steps/run.ts";
import { children, flow, HOSTS, parents } from "./flow.ts";

noStrayRejections();

const childOf = (job: JobDetails | undefined, index = 0) => job?.waitingFor?.[index]?.child?.id as string;

describe.each([...HOSTS])("in a %s", (host) => {
  test("1,000 children of one name run once, and each call gets its own result", async () => {
    const numbers = Array.from({ length: 1_000 }, (_, n) => n);
    const { after, seen } = await flow(
      host,
      (job): Promise<number[]> => Promise.all(numbers.map((n) => job.invoke("double", children, n))),
      {
        child: (job, { see }) => see(job.body) * 2,
      },
    );
    expect((await after())?.result).toEqual(numbers.map((n) => n * 2));
    expect(seen).toEqual(numbers);
  });

  test("a job invokes its own queue at concurrency 1", async () => {
    const { after } = await flow(host, (job) => job.invoke("root", children, 7), {
      async child(job) {
        if (job.body < 2) return job.body;
        const [a, b] = await Promise.all([
          job.invoke("a", children, job.body - 1),
          job.invoke("b", children, job.body - 2),
        ]);
        return a + b;
      },
    });
    expect((await after())?.result).toBe(13);
  });

  test("each way in which a child can fail is thrown, and a timeout cancels it", async () => {
    const { after, producer } = await flow(
      host,
      async (job) => {
        const calls = [
          job.invoke("cancelled", children, 1, { delayMs: 1e9 }),
          job.invoke("timeout", children, 1, { delayMs: 1e9, timeout: "1h" }),
          job.invoke("expired", children, 1, { delayMs: 100_000, expiresMs: 200_000 }),
          job.invoke("failed", children, 0),
          job.invoke("lost", children, 1),
        ];
        return Promise.all(calls.map((call) => call.catch((error: ChildFailedError) => error.reason)));
      },
      { child: (job) => (job.body ? (new Set() as never) : fail()) },
    );
    const waiting = await after();
    expect(await producer.find(children, childOf(waiting))).toMatchObject({
      parent: { queue: "parents", id: "p" },
    });
    await producer.cancel(children, childOf(waiting));
    expect((await after("1h"))?.result).toEqual([
      "cancelled",
      "timeout",
      "expired",
      "failed",
      expect.stringContaining("Set"),
    ]);
    expect(await producer.find(children, childOf(waiting, 1))).toBeUndefined();
  });

  test.each(["parent", "both"])(
    "a failed child ends its parent, and a redrive of %s repeats no step",
    async (who) => {
      let isBroken = true;
      const ids = new Set<string>();
      const { after, seen, producer } = await flow(
        host,
        (job) => Promise.all([1, 2, 3].map((n) => job.invoke("c", children, n))),
        {
          maxAttempts: 5,
          async child(job, { see, io }) {
            ids.add(job.id);
            await job.step("charge", () => io(1_000).then(() => see(job.body)));
            return isBroken && job.body > 1 ? fail() : job.body;
          },
        },
      );
      expect(await after()).toMatchObject({
        state: "dead",
        attempts: 1,
        failure: { message: expect.stringContaining("down") },
      });
      await producer.runNow(parents, "p");
      expect((await after())?.state).toBe("dead");
      isBroken = false;
      await producer.runNow(parents, "p");
      if (who === "both") for (const id of ids) await producer.runNow(children, id);
      expect([(await after())?.result, seen]).toEqual([
        [1, 2, 3],
        [1, 2, 3],
      ]);
    },
  );

  test("a redrive replaces a cancelled child, and cancelling the parent cancels that one", async () => {
    const { after, producer } = await flow(host, (job) => job.invoke("c", children, 1), {
      child: (job) => job.waitFor("never"),
    });
    await producer.cancel(children, childOf(await after()));
    expect((await after())?.state).toBe("dead");
    await producer.runNow(parents, "p");
    const second = childOf(await after());
    expect(childOf(await after("2d"))).toBe(second);
    expect((await producer.find(children, second))?.state).toBe("delayed");
    await producer.cancel(parents, "p");
    expect(await producer.find(children, second)).toBeUndefined();
  });

  test("a child that vanishes without an answer is noticed within a day", async () => {
    const { after, broker } = await flow(host, (job) => job.invoke("c", children, 1, { delayMs: 1e9 }));
    await after();
    await broker.diagnostics().deleteScratch?.("children" as never);
    expect((await after("1d"))?.failure?.message).toContain("cancelled or deleted");
  });

  test.each([[[2, 1, 3]], [[3]], [[2, 3, 4]]])(
    "children of one name that change to %p get no wrong results",
    async (later) => {
      const lists = [[1, 2, 3]];
      const { after } = await flow(host, (job) =>
        Promise.all((lists.pop() ?? later).map((n) => job.invoke("c", children, n))),
      );
      expect((await after())?.failure?.message).toContain("Put an id into the name");
    },
  );

  test("a body may change between runs", async () => {
    let runs = 0;
    const { after } = await flow(host, async (job) => {
      const today = Math.floor(runs++ / 2);
      for (let n = 0; n < 6; n++) await job.invoke("c", children, today);
    });
    expect((await after())?.state).toBe("done");
  });

  test("a child that nothing awaits still runs", async () => {
    const { after, seen } = await flow(host, (job) => void job.invoke("c", children, 1), {
      child: (job, { see }) => see(job.body),
    });
    expect([(await after())?.state, seen]).toEqual(["done", [1]]);
  });
});

test("a child with its parent's ordered key is refused", async () => {
  const { after } = await flow("worker", (job) => job.invoke("c", parents, 1, { key: "k" }), {
    limits: { perKey: { ordered: true } },
    job: { key: "k" },
  });
  expect((await after())?.failure?.message).toContain("Use another key");
});
