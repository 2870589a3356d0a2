// needs: redis, postgres, nats
/** A clear counts jobs that wait for their key's pause or rate as ready, although brokers store them as delayed. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { createJobs, queue } from "../../runtimes/app/mod.ts";
import { eventually } from "../support/eventually.ts";
import { STORES } from "../support/workflow_stores.ts";

const READY = Array.from({ length: 10 }, (_, n) => `ready ${n}`);

// The memory broker of `STORES` has no wall clock, by which a pause ends.
describe.each(Object.keys(STORES).filter((name) => name !== "memory"))("%s", (name) => {
  let store = null;
  let apps = 0;
  beforeAll(async () => {
    store = await STORES[name]();
  });
  afterAll(() => store.stop());

  /** The paused key has ten ready jobs. Four other jobs are delayed, and one of those has that key. */
  async function pausedApp() {
    const ran = [];
    const work = queue(`q${apps++}`).handle((job) => void ran.push(job.body));
    const jobs = createJobs({ queues: [work], broker: () => store.connect(), log() {} });
    const drainUntil = (isMet) =>
      eventually(() => jobs.drain({ budget: { maxWait: 0 } }).then(() => jobs.counts(work)), isMet);
    await jobs.pauseKey(work, "ada");
    await jobs.enqueueMany(
      work,
      READY.map((body, n) => ({ body, key: "ada", ...(n % 2 === 1 && { id: `r${n}` }) })),
    );
    for (const options of [{}, { id: "named" }, { key: "bob" }, { key: "ada" }])
      await jobs.enqueue(work, "later", { ...options, delay: "1 day" });
    await drainUntil(({ delayed, running }) => delayed > 4 && running === 0);
    return { jobs, work, ran, drainUntil, [Symbol.asyncDispose]: () => jobs.close() };
  }

  test.each(["before", "after"])(
    "clearing delayed jobs %s the resume spares the ready ones",
    async (when) => {
      await using app = await pausedApp();
      const { jobs, work, ran } = app;
      if (when === "after") await jobs.resumeKey(work, "ada");
      expect(await jobs.clear(work, { state: "delayed" })).toBe(4);
      await jobs.resumeKey(work, "ada");
      await app.drainUntil(({ ready, delayed, running }) => ready + delayed + running === 0);
      expect(ran.sort()).toEqual(READY);
    },
  );

  test("clearing ready jobs takes all of the paused key, and no delayed one", async () => {
    await using app = await pausedApp();
    const { jobs, work } = app;
    expect(await jobs.clear(work, { state: "ready" })).toBe(10);
    expect(await jobs.counts(work)).toEqual({ ready: 0, delayed: 4, running: 0, failed: 0 });
  });

  describe.each(["no key", "another key", "one of them"])(
    "with keys that wait for a rate, and %s paused",
    (who) => {
      const paused = { "another key": "eve", "one of them": "ada" }[who];

      test.each([
        ["delayed", 2, ["ada 1", "ada 2", "bob 1", "bob 2"]],
        ["ready", 4, ["later", "later"]],
      ])("clearing %s jobs counts the waiting ones as ready", async (state, count, left) => {
        const rate = { jobs: 1, per: "1 day" };
        const work = queue(`q${apps++}`).handle(() => {}, { limits: { perKey: { rate } } });
        const jobs = createJobs({ queues: [work], broker: () => store.connect(), log() {} });
        await using _ = { [Symbol.asyncDispose]: () => jobs.close() };
        await jobs.limitKey(work, "bob", { rate: { jobs: 2, per: "1 day" } });
        for (const key of ["ada", "bob"]) {
          await jobs.enqueueMany(
            work,
            [0, 1, 2].map((n) => ({ body: `${key} ${n}`, key })),
          );
          await jobs.enqueue(work, "later", { key, delay: "1 hour" });
        }
        await eventually(
          () => jobs.drain({ budget: { maxWait: 0 } }).then(() => jobs.counts(work)),
          ({ ready, delayed }) => ready === 2 && delayed === 4,
        );
        if (paused) await jobs.pauseKey(work, paused);
        expect(await jobs.clear(work, { state })).toBe(count);
        const pages = await Promise.all(["ready", "delayed"].map((state) => jobs.peek(work, { state })));
        expect(pages.flatMap((page) => page.jobs.map(({ body }) => body)).sort()).toEqual(left);
      });
    },
  );
});

test("a clear takes a delayed job, and spares the running one with its id", async () => {
  const store = await STORES.sqlite();
  const { promise: isReleased, resolve: release } = Promise.withResolvers();
  const work = queue("debounced").handle(() => isReleased);
  const jobs = createJobs({ queues: [work], broker: () => store.connect(), log() {} });
  const options = { id: "draft", unique: "latest" };
  try {
    await jobs.pauseKey(work, "ada");
    await jobs.enqueue(work, 1, options);
    await jobs.start();
    await eventually(
      () => jobs.counts(work),
      ({ running }) => running === 1,
    );
    await jobs.enqueue(work, 2, { ...options, delay: "1 day" });
    await jobs.enqueue(work, 3, { delay: "1 day" });
    expect(await jobs.clear(work, { state: "delayed" })).toBe(2);
    expect(await jobs.counts(work)).toEqual({ ready: 0, delayed: 0, running: 1, failed: 0 });
  } finally {
    release();
    await jobs.close();
    await store.stop();
  }
});
