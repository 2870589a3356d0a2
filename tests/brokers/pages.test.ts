// needs: redis, postgres, nats, slow
/** The pages of `peek` list every job that stays, and a page costs about as much as the first one. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { createJobs, PermanentError, queue } from "../../runtimes/app/mod.ts";
import { countingLink } from "../support/counting_link.ts";
import { startNats } from "../support/nats_server.ts";
import { startRedis } from "../support/redis_server.ts";
import { sharedTest } from "../support/shared_test.ts";
import { until } from "../support/until.ts";
import { STORES } from "../support/workflow_stores.ts";

setDefaultTimeout(240_000);

const many = (length, make) => Array.from({ length }, (_, n) => make(n));
const IN_A_DAY = Date.now() + 86_400_000;

/** The state of each kind of job, and the options of the job with a number. */
const KINDS = {
  ready: ["ready", (n) => ({ priority: ["high", "normal", "low"][n % 3] })],
  "ready with keys": ["ready", (n) => ({ key: `k${n % 7}` })],
  due: ["ready", (n) => ({ delay: 1 + (n % 20) })],
  delayed: ["delayed", (n) => ({ delay: 3_600_000 + ((n * 7_919) % 1_000) * 60_000 })],
  "delayed to one time": ["delayed", () => ({ delay: new Date(IN_A_DAY) })],
  running: ["running", () => ({})],
  failed: ["failed", () => ({})],
  done: ["done", () => ({})],
};

/** Returns an app whose queue has jobs of one kind. Their bodies begin with their numbers. */
async function filled(broker, kind, count, padding = "") {
  const [state, optionsOf] = KINDS[kind];
  const finish = Promise.withResolvers();
  const work = queue(`q${crypto.randomUUID()}`).handle(
    async () => {
      if (state === "running") await finish.promise;
      if (state === "failed") throw new PermanentError("Refused");
    },
    {
      concurrency: state === "running" ? count : 50,
      keepDone: state === "done" ? { for: "1h" } : undefined,
      lease: "5m",
    },
  );
  const jobs = createJobs({ broker, queues: [work], log() {} });
  // NATS deletes only jobs with an id, which take long to enqueue.
  const jobOf = (n) => ({ id: count < 100 ? `j${n}` : undefined, body: [n, padding], ...optionsOf(n) });
  const all = many(count, jobOf);
  if (state === "running") await jobs.start();
  // Each part has to arrive in its state, so that no single wait gets long on a busy machine.
  for (let from = 0; from < count; from += 200) {
    await jobs.enqueueMany(work, all.slice(from, from + 200));
    const added = Math.min(count, from + 200);
    await until(`all jobs are ${state}`, async () => {
      if (state === "failed" || state === "done") await jobs.drain({ budget: { maxWait: 0 } });
      const counts = await jobs.counts(work);
      return state === "done" ? counts.ready + counts.running === 0 : counts[state] === added;
    });
  }
  return {
    jobs,
    work,
    state,
    async [Symbol.asyncDispose]() {
      finish.resolve(null);
      await jobs.close();
    },
  };
}

/** Returns the numbers of the jobs on all pages. */
async function numbersOn(jobs, work, query, afterPage = async (_jobs, _index) => {}) {
  const numbers = [];
  for (let index = 0, cursor = ""; cursor !== undefined; index += 1) {
    const page = await jobs.peek(work, { ...query, cursor });
    numbers.push(...page.jobs.map(({ body }) => body[0]));
    await afterPage(page.jobs, index);
    cursor = page.cursor;
  }
  return numbers;
}

const ascending = (numbers) => numbers.toSorted((a, b) => a - b);

describe.each(Object.keys(STORES))("%s", (name) => {
  let store = null;
  beforeAll(async () => {
    store = await STORES[name]();
  });
  afterAll(() => store.stop());
  const open = (kind, count) => filled(() => store.connect(), kind, count);

  test.each(Object.keys(KINDS))("pages list each job that is %s once, as one page does", async (kind) => {
    await using app = await open(kind, 45);
    const { jobs, work, state } = app;
    const paged = await numbersOn(jobs, work, { state, limit: 4 });
    expect(ascending(paged)).toEqual(many(45, (n) => n));
    if (state !== "running") expect(paged).toEqual(await numbersOn(jobs, work, { state, limit: 50 }));
  });

  test("pages of a key list only its jobs, in their order", async () => {
    await using app = await open("ready with keys", 140);
    const paged = await numbersOn(app.jobs, app.work, { state: "ready", key: "k3", limit: 3 });
    expect(paged).toEqual(many(20, (n) => 7 * n + 3));
  });

  test.each([
    ["ready", 3],
    ["ready", 25],
    ["ready with keys", 3],
    ["due", 3],
  ])("pages skip no job that is %s, if a worker takes %d after some", async (kind, maxJobs) => {
    await using app = await open(kind, 120);
    const { jobs, work } = app;
    const paged = await numbersOn(jobs, work, { state: "ready", limit: 10 }, async (_, index) => {
      if (index % 3 === 1 && index < 9) await jobs.drain({ budget: { maxJobs, maxWait: 0 } });
    });
    const left = await numbersOn(jobs, work, { state: "ready", limit: 200 });
    expect(left.length).toBeGreaterThan(0);
    expect(paged).toEqual(expect.arrayContaining(left));
    if (kind === "ready" && maxJobs === 3) expect(new Set(paged).size).toBe(paged.length);
  });

  test.each([1, 4])("pages skip no job that gets its key's turn after page %d", async (pageNumber) => {
    await using app = await open("ready", 9);
    const { jobs, work } = app;
    await jobs.enqueue(work, [9], { key: "other" });
    await jobs.enqueueMany(
      work,
      many(10, (n) => ({ body: [10 + n], key: "other" })),
    );
    await jobs.enqueue(work, [20], { id: "first", key: "z", priority: "high" });
    await jobs.enqueue(work, [21], { key: "z", priority: "high" });
    const paged = await numbersOn(jobs, work, { state: "ready", limit: 5 }, async (_, index) => {
      if (index + 1 === pageNumber) await jobs.cancel(work, "first");
    });
    expect(ascending([...new Set(paged)])).toEqual(many(22, (n) => n));
  });

  test.each(["delayed", "delayed to one time", "failed"])(
    "pages skip no job that is %s, if the last one of a page is deleted",
    async (kind) => {
      await using app = await open(kind, 30);
      const { jobs, work, state } = app;
      const paged = await numbersOn(jobs, work, { state, limit: 4 }, async (page, index) => {
        if (index < 3) expect(await jobs.delete(work, page.at(-1).id)).toBe(true);
      });
      expect(ascending([...new Set(paged)])).toEqual(many(30, (n) => n));
      if (["sqlite", "redis", "nats"].includes(name)) expect(paged).toHaveLength(30);
    },
  );

  test("a page begins at the front if its cursor means nothing", async () => {
    await using app = await open("ready", 3);
    expect((await app.jobs.peek(app.work, { state: "ready", cursor: "after-x.y" })).jobs).toHaveLength(3);
  });
});

describe.each([
  ["redis", startRedis],
  ["nats", startNats],
])("bytes on %s", (name, start) => {
  let server = null;
  beforeAll(async () => {
    server = await start();
  });
  afterAll(() => server.stop());

  async function bytesOfPages(kind, count, takenAfterPage = 0) {
    await using app = await filled(server.url, kind, count, "x".repeat(500));
    using link = await countingLink(server.url);
    const reader = createJobs({ broker: link.url, log() {} });
    await using _ = { [Symbol.asyncDispose]: () => reader.close() };
    await reader.peek(app.work, { state: app.state, limit: 1 });
    const before = link.seen.bytes;
    let taken = 0;
    const paged = await numbersOn(reader, app.work, { state: app.state }, async () => {
      if (takenAfterPage > 0)
        taken += (await app.jobs.drain({ budget: { maxJobs: takenAfterPage, maxWait: 0 } })).jobs;
    });
    expect(new Set(paged).size).toBeGreaterThanOrEqual(count - taken);
    return link.seen.bytes - before;
  }

  sharedTest(name, ["redis", "nats"]).each(Object.keys(KINDS))(
    "3,000 jobs that are %s take at most 15 times the bytes of 300",
    async (kind) => {
      const ratio = (await bytesOfPages(kind, 3_000)) / (await bytesOfPages(kind, 300));
      if (process.env.VERBOSE) console.log(name, kind, ratio);
      expect(ratio).toBeLessThan(15);
    },
  );

  test("that holds too if a worker takes jobs after each page", async () => {
    const ratio = (await bytesOfPages("ready", 3_000, 10)) / (await bytesOfPages("ready", 300, 10));
    expect(ratio).toBeLessThan(15);
  });
});
