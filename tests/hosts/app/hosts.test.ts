/** `createJobs` under the rules of hosts: previews, Supabase's CPU time, and Vercel's duration. */
import { afterEach, describe, expect, setSystemTime, test } from "bun:test";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { type Jobs, queue } from "../../../runtimes/app/mod.ts";
import { cron, schedules } from "../../../src/schedules/mod.ts";
import { scratchJobs } from "./scratch.ts";

const { create } = scratchJobs();
const numbers = queue<number>("numbers");
const queues = [numbers.handle(() => {}, { keepDone: { for: 60_000 } })];
const log = () => {};
const token = "a-token-for-this-test";
const headers = { authorization: `Bearer ${token}` };
const request = (path: string, method = "GET") => new Request(`http://localhost${path}`, { method, headers });
const VERCEL = Symbol.for("@vercel/request-context");

afterEach(() => {
  for (const name of ["Netlify", "Deno", "EdgeRuntime", VERCEL]) Reflect.deleteProperty(globalThis, name);
  setSystemTime();
});

/** Returns a broker that all jobs of one test share, as deployments share a database. */
function database() {
  const broker = new MemoryBroker({ now: () => performance.now() });
  return () => broker;
}

async function drainInBackground(jobs: Jobs, options?: Parameters<Jobs["drainInBackground"]>[0]) {
  const waits: Promise<unknown>[] = [];
  const waitUntil = (work: Promise<unknown>) => waits.push(work);
  Reflect.set(globalThis, VERCEL, { get: () => ({ waitUntil }) });
  jobs.drainInBackground(options);
  await Promise.all(waits);
}

const HOSTS: Record<string, (name: string) => void> = {
  Vercel: (VERCEL_ENV) => Object.assign(process.env, { VERCEL_ENV }),
  "Vercel's own environments": (VERCEL_TARGET_ENV) =>
    Object.assign(process.env, { VERCEL_ENV: "preview", VERCEL_TARGET_ENV }),
  Netlify: (context) => Reflect.set(globalThis, "Netlify", { context: { deploy: { context } } }),
  "Deno Deploy": (DENO_TIMELINE) => Object.assign(process.env, { DENO_TIMELINE }),
};

describe.each(Object.entries(HOSTS))("on %s", (_, deployAs) => {
  test("a preview enqueues and changes nothing, unless it is among the timelines", async () => {
    const options = { queues, broker: database(), log, schedules: schedules() };
    deployAs("production");
    const { id } = await create(options).enqueue(numbers, 1, { delay: "1h" });

    deployAs("staging");
    const preview = create(options);
    const changes = [
      () => preview.enqueue(numbers, 2),
      () => preview.enqueueMany(numbers, [{ body: 2 }]),
      () => preview.for("ada").enqueue(numbers, 2),
      () => preview.with({}).enqueue(numbers, 2),
      () => preview.runNow(numbers, id),
      () => preview.cancel(numbers, id),
      () => preview.redrive(numbers),
      () => preview.schedules.set(cron("nightly", "0 3 * * *", numbers, 0)),
      () => preview.schedules.trigger(numbers, "nightly"),
    ];
    for (const change of changes) await expect(change()).rejects.toThrow("enqueues or changes none");
    const api = preview.dashboard({ token });
    for (const path of ["jobs", "batch", `jobs/${id}/run-now`]) {
      const response = await api(request(`/v1/queues/numbers/${path}`, "POST"));
      expect(await response.json()).toMatchObject({ code: "not-configured" });
    }
    expect((await api(request(`/v1/queues/numbers/jobs/${id}/stream-token`, "POST"))).status).toBe(200);
    expect(await preview.counts(numbers)).toMatchObject({ ready: 0, delayed: 1 });
    expect(await preview.schedules.list(numbers)).toEqual([]);

    await create({ ...options, timelines: ["staging"] }).enqueue(numbers, 2);
    expect(await preview.counts(numbers)).toMatchObject({ ready: 1 });
  });

  test("a preview neither runs production's jobs nor ends its schedules", async () => {
    const broker = database();
    deployAs("production");
    const nightly = schedules(cron("nightly", "0 3 * * *", numbers, 0));
    const production = create({ queues, broker, log, schedules: nightly });
    await production.drain();
    const { id } = await production.enqueue(numbers, 1);

    deployAs("staging");
    const warnings: string[] = [];
    const preview = create({ queues, broker, schedules: schedules(), log: (_, text) => warnings.push(text) });
    const api = preview.dashboard({ token });
    const listed = async () => (await api(request("/v1/queues/numbers/schedules"))).text();
    await drainInBackground(preview);
    await preview.scheduled();
    const started = await preview.start();
    expect(await preview.find(numbers, id)).toMatchObject({ state: "ready" });
    expect(started.stats()).toEqual([]);
    const fix = 'add "staging" to the option timelines';
    expect(warnings).toEqual([expect.stringContaining(fix)]);
    await expect(preview.drain()).rejects.toThrow(fix);
    expect((await preview.cron({ secret: token })(request("/"))).status).toBe(503);
    const refused = await api(request("/v1/drain", "POST"));
    expect([refused.status, await refused.json()]).toMatchObject([503, { code: "not-configured" }]);
    expect((await api(request("/v1/drain/", "POST"))).status).toBe(503);
    expect((await api(request("/health"))).status).toBe(200);
    expect((await api(request("/health/"))).status).toBe(200);
    expect(await preview.find(numbers, id)).toMatchObject({ state: "ready" });
    expect(await listed()).toContain("nightly");

    await drainInBackground(create({ queues, broker, log, timelines: ["production", "staging"] }));
    expect(await preview.find(numbers, id)).toMatchObject({ state: "done" });
  });
});

test.each([
  ["Vercel", "development"],
  ["Netlify", "dev"],
])("the development server of %s runs jobs", async (host, name) => {
  HOSTS[host]?.(name);
  const jobs = create({ queues });
  await jobs.enqueue(numbers, 1);
  expect(await jobs.drain()).toMatchObject({ acked: 1 });
});

describe("on Supabase", () => {
  async function backlog(count: number, steps: number, concurrency: number, sleeps = false) {
    Object.assign(globalThis, { Deno: {}, EdgeRuntime: {} });
    const seen = { steps: 0 };
    const handler = numbers.workflow(
      async (run) => {
        for (let step = 0; step < steps; step++) await run.step(`step ${step}`, () => ++seen.steps);
        if (sleeps) await run.sleep("nap", "1h");
      },
      { concurrency, maxAttempts: 1 },
    );
    const jobs = create({ queues: [handler], broker: database(), log });
    await jobs.enqueueMany(numbers, Array(count).fill({ body: 1 }));
    return { jobs, seen };
  }

  test.each([
    [120, 5, 1],
    [30, 20, 30],
    [1, 600, 1],
  ])(
    "%i jobs of %i steps in %i slots take two drains, and no step runs twice",
    async (count, steps, slots) => {
      const { jobs, seen } = await backlog(count, steps, slots);
      const first = await jobs.drain();
      expect(seen.steps).toBeWithin(300, 334);
      expect(first.stopped).not.toBe("empty");
      const reports = [first, await jobs.drain()];
      expect(reports.reduce((sum, { acked }) => sum + acked, 0)).toBe(count);
      expect(seen.steps).toBe(600);
    },
  );

  test("a sleep counts as a step", async () => {
    const { jobs } = await backlog(600, 0, 1, true);
    const { released, stopped } = await jobs.drain();
    expect([released < 400, stopped]).toEqual([true, "jobs"]);
  });

  test("a drain in the background and one by the API count steps too", async () => {
    const { jobs, seen } = await backlog(300, 5, 1);
    await drainInBackground(jobs);
    expect(seen.steps).toBeWithin(300, 334);
    await jobs.dashboard({ token })(request("/v1/drain", "POST"));
    expect(seen.steps).toBeWithin(600, 667);
  });
});

test("a drain in the background keeps to its budget, and refuses a wrong one at once", async () => {
  const jobs = create({ queues });
  await jobs.enqueueMany(numbers, Array(3).fill({ body: 1 }));
  await drainInBackground(jobs, { budget: { maxJobs: 1 } });
  expect(await jobs.drain()).toMatchObject({ acked: 2 });
  expect(() => jobs.drainInBackground({ budget: { maxJobs: 0 } })).toThrow("budget.maxJobs");
});

test("on Vercel, a stream ends within a maxDuration of 60 seconds, and asks the browser back", async () => {
  process.env.VERCEL_REGION = "fra1";
  const jobs = create({ queues, broker: database(), streamSecret: "a-secret-for-this-test" });
  const { id } = await jobs.enqueue(numbers, 1);
  const response = await jobs.stream(request(`/?token=${await jobs.streamToken(numbers, id)}`));
  let text = "";
  for await (const piece of response.body?.pipeThrough(new TextDecoderStream()) ?? []) {
    if (piece.includes('"ready"')) setSystemTime(Date.now() + 50_000);
    text += piece;
    // A stream that goes on sends this to keep the connection open.
    expect(piece).not.toBe(":\n\n");
  }
  expect(text).toMatch(/"ready"[\s\S]*retry: \d+\n\n$/);
});
