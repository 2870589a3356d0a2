import { expect, test } from "bun:test";
import { type Job, jobFor } from "../../../../src/mod.ts";
import { children, flow } from "./flow.ts";

/** `run` counts from 0. It stands for a lookup outside of steps, or for a deploy. */
type Handler = (job: Job, run: number) => Promise<unknown>;

async function sentBy(handler: Handler) {
  let runs = 0;
  const ids = new Set<string>();
  const { after, seen } = await flow("cron", (job) => handler(job, runs++), {
    child: (job, { see }) => ids.add(job.id) && see(job.body),
  });
  await after();
  await after("1h");
  expect((await after("1h"))?.state).toBe("done");
  return { bodies: seen, ids };
}

const cases: [string, number[], Handler][] = [
  [
    "leaves a loop of reminders",
    [1, 1, 2],
    async (job, run) => {
      while (run < 2) {
        await job.enqueue(children, 1);
        await job.sleep("nap", "1h");
      }
      await job.enqueue(children, 2);
    },
  ],
  [
    "enqueues another job first",
    [2, 1],
    async (job, run) => {
      if (run > 0) await job.enqueue(children, 1);
      await job.enqueue(children, 2);
      await job.sleep("nap", "1h");
    },
  ],
  [
    "has a new step, and another body",
    [0],
    async (job, run) => {
      if (run > 0) await job.step("new", () => {});
      await job.enqueue(children, run);
      await job.sleep("nap", "1h");
    },
  ],
  [
    "has other bodies",
    [0, 1, 2],
    async (job, run) => {
      const nap = job.sleep("nap", "1h");
      await job.enqueue(children, run);
      await nap;
      await job.enqueue(children, run);
      await job.sleep("nap", "1h");
      await job.enqueue(children, run);
    },
  ],
  [
    "has a larger group",
    [1, 9],
    async (job, run) => {
      const members = [{ body: 1 }, { body: 2 }].slice(0, run + 1);
      await job.enqueueMany(children, members, { whenDone: jobFor(children, 9) });
      await job.sleep("nap", "1h");
    },
  ],
];
test.each(cases)("no follow-up is lost or repeated if the replay %s", async (_, bodies, handler) => {
  expect((await sentBy(handler)).bodies).toEqual(bodies);
});

test("a follow-up after a wait takes neither the place nor the id of a skipped one", async () => {
  const { bodies, ids } = await sentBy(async (job, run) => {
    if (run === 0) await job.enqueue(children, 1);
    await job.sleep("nap", "1h");
    await job.enqueue(children, 1);
  });
  expect([bodies, ids.size]).toEqual([[1, 1], 2]);
});

test("replayed follow-ups do not count towards the limit", async () => {
  const { bodies } = await sentBy(async (job) => {
    for (const body of [1, 2]) {
      await job.enqueueMany(children, Array(501).fill({ body }));
      await job.sleep("nap", "1h");
    }
  });
  expect(bodies.length).toBe(1_002);
});

test("a branch that enqueues after a lookup does so once", async () => {
  const { after, seen } = await flow(
    "cron",
    (job, { io }) => Promise.all([job.sleep("nap", "1h"), io(100).then(() => job.enqueue(children, 1))]),
    { child: (job, { see }) => see(job.body) },
  );
  await after();
  expect([(await after("1h"))?.state, seen]).toEqual(["done", [1]]);
});
