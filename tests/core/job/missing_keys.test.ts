/** A job without a key would escape `limits.perKey`, so it is refused wherever the app knows of that limit. */
import { Database } from "bun:sqlite";
import { expect, test } from "bun:test";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { enqueueSync } from "../../../adapters/sqlite/enqueue/enqueue_sync.ts";
import { createJobs, jobFor, queue } from "../../../runtimes/app/mod.ts";
import { bunPlatform } from "../../../runtimes/bun/mod.ts";
import { createApp } from "../../../src/http/app.ts";
import { every, schedules } from "../../../src/schedules/mod.ts";

const ORDERED = { limits: { perKey: { ordered: true } } };
const MISSING = /Missing key .* Pass a key, or give the handler keyOptional: true/;
const TOKEN = "a-token-for-this-test";
const newBroker = () => new MemoryBroker({ now: () => Date.now() });

function appOf(queues, options = {}, broker = newBroker()) {
  const jobs = createJobs({ queues, broker: () => broker.connect(), log() {}, ...options });
  const drain = () => jobs.drain({ budget: { maxWait: 0 } });
  return { jobs, broker, drain, [Symbol.asyncDispose]: () => jobs.close() };
}

test.each([{ ordered: true }, { running: 2 }, { rate: { jobs: 1, per: "1m" } }])(
  "with %j, each kind of handler needs a key, however the caller names its queue",
  async (perKey) => {
    const options = { limits: { perKey } };
    const queues = [
      queue("plain").handle(() => {}, options),
      queue("batches").handleBatch(() => {}, options),
      queue("runs").workflow(async () => {}, options),
    ];
    await using app = appOf(queues);
    for (const handled of queues) {
      const { name } = handled;
      for (const named of [handled, handled.queue, queue(name), queue(name, { dedupeWindow: "1h" })]) {
        await expect(app.jobs.enqueue(named, 0)).rejects.toThrow(MISSING);
        const many = [{ body: 0, key: "acme" }, { body: 0 }];
        await expect(app.jobs.enqueueMany(named, many)).rejects.toThrow(`job 1 of queue ${name}`);
      }
      await app.jobs.enqueue(handled, 0, { key: "acme" });
    }
    expect(await app.drain()).toMatchObject({ acked: 3 });
  },
);

test("whenDone, a message's start, a raw job, enqueueSync and HTTP need a key", async () => {
  const [free, runs] = [queue("free").handle(() => {}), queue("runs").workflow(async () => {}, ORDERED)];
  await using app = appOf([free, runs]);
  const whenDone = jobFor(queue("runs"), 0);
  await expect(app.jobs.enqueueMany(free, [{ body: 0 }], { whenDone })).rejects.toThrow(MISSING);
  await expect(app.jobs.send(runs, "a", "go", 1, { start: { body: 0 } })).rejects.toThrow(MISSING);
  await expect(app.jobs.enqueueRaw(runs, [{ body: "0" }])).rejects.toThrow(MISSING);
  expect(() => enqueueSync(new Database(":memory:"), runs.queue, 0)).toThrow(MISSING);
  const api = createApp({
    definition: app.jobs.worker(),
    broker: app.broker,
    platform: bunPlatform(),
    requireToken: true,
    token: TOKEN,
  });
  const headers = { authorization: `Bearer ${TOKEN}`, "content-type": "application/json" };
  for (const [route, body] of Object.entries({ jobs: "0", batch: '{"jobs":[{"body":0}]}' })) {
    const response = await api.request(`/v1/queues/runs/${route}`, { method: "POST", headers, body });
    expect(response.status).toBe(400);
    expect(await response.text()).toMatch(MISSING);
  }
  expect(await app.drain()).toMatchObject({ jobs: 0 });
});

test("a follow-up, a child and a run's job need a key", async () => {
  const errors = [];
  const note = (error) => void errors.push(error.message);
  const ordered = queue("ordered").handle(() => {}, ORDERED);
  const plain = queue("plain").handle((job) => job.enqueue(queue("ordered"), 0).catch(note));
  const runs = queue("runs").workflow(async (run) => {
    await run.enqueue(queue("ordered"), 0).catch(note);
    await run.invoke("child", ordered, 0).catch(note);
  });
  await using app = appOf([ordered, plain, runs]);
  await app.jobs.enqueue(plain, 0, { key: "acme" });
  await app.jobs.enqueue(runs, 0, { key: "acme" });
  expect(await app.drain()).toMatchObject({ jobs: 2, acked: 2 });
  expect(errors).toEqual(Array(3).fill(expect.stringMatching(MISSING)));
});

test("a run that has caught the refusal takes the same way in each replay", async () => {
  const keys = [];
  const ordered = queue("ordered").handle((job) => void keys.push(job.key), ORDERED);
  const runs = queue("runs").workflow(async (run) => {
    const way = await run.enqueue(ordered, 0).then(
      () => "first",
      () => run.enqueue(ordered, 0, { key: "acme" }).then(() => "second"),
    );
    await run.waitFor("go");
    return way;
  });
  await using app = appOf([ordered, runs]);
  await app.jobs.enqueue(runs, 0, { id: "a" });
  await app.drain();
  await app.jobs.signal(runs, "a", "go");
  await app.drain();
  expect(await app.jobs.result(runs, "a")).toBe("second");
  expect(keys).toEqual(["acme"]);
});

test("onError hears of a refused job that its run does not await", async () => {
  const errors = [];
  const ordered = queue("ordered").handle(() => {}, ORDERED);
  const runs = queue("runs").workflow(async (run) => void run.enqueue(ordered, 0));
  await using app = appOf([ordered, runs], { onError: (error) => void errors.push(error.message) });
  await app.jobs.enqueue(runs, 0);
  await app.drain();
  expect(errors).toEqual([expect.stringMatching(MISSING)]);
});

test("a new schedule needs a key, and a stored one goes on", async () => {
  const [before, after] = [{}, ORDERED].map((options) => queue("work").handle(() => {}, options));
  const declaring = (work, name) => ({ schedules: schedules(every(name, "1h", work, 0)) });
  await using old = appOf([before], declaring(before, "declared"));
  await old.drain();
  await old.jobs.schedules.set(every("set", "1h", before, 0));

  await using app = appOf([after], declaring(after, "declared"), old.broker);
  await app.jobs.schedules.set(every("set", "1h", after, 0));
  for (const name of ["declared", "set"]) await app.jobs.schedules.trigger(after, name);
  expect(await app.drain()).toMatchObject({ acked: 2 });
  await expect(app.jobs.schedules.set(every("new", "1h", after, 0))).rejects.toThrow(MISSING);
  await expect(app.jobs.schedules.set(every("new", "1h", queue("work"), 0))).rejects.toThrow(MISSING);
  await using next = appOf([after], declaring(after, "new"), old.broker);
  await expect(next.jobs.start()).rejects.toThrow(MISSING);
});

test.each([
  { ...ORDERED, keyOptional: true },
  { limits: { running: 2 } },
  { limits: { perKey: { ordered: false, running: undefined } } },
])("with %j, a job needs no key", async (options) => {
  const work = queue("work").handle(() => {}, options);
  await using app = appOf([work]);
  await app.jobs.enqueue(work, 0);
  expect((await app.drain()).acked).toBe(1);
});

test("the jobs of onFailure need no key", async () => {
  const alerts = queue("alerts").handle(() => {}, ORDERED);
  const work = queue("work").handle((job) => job.deadLetter("no"), ORDERED);
  await using app = appOf([work, alerts], { onFailure: alerts });
  await app.jobs.enqueue(work, 0, { key: "acme" });
  expect((await app.drain()).acked).toBe(1);
});

test("a run keeps its key when it continues, restarts or is cancelled", async () => {
  const seen = [];
  const runs = queue("runs").workflow(async (run) => {
    if (run.body === 0) await run.continue(1);
    await run.step("do", () => seen.push(run.key), { undo: () => seen.push("undo") });
    await run.waitFor("never");
  }, ORDERED);
  await using app = appOf([runs]);
  await app.jobs.enqueue(runs, 0, { id: "a", key: "acme" });
  await app.drain();
  await app.jobs.cancel(runs, "a");
  await app.drain();
  await app.jobs.restart(runs, "a");
  await app.drain();
  expect(seen).toEqual(["acme", "undo", "acme"]);
});
