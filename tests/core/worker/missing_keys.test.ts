/** A job without a key escapes `limits.perKey`, so the worker warns of the first one. */
import { expect, test } from "bun:test";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";

const ORDERED = { limits: { perKey: { ordered: true } } };

function appOf(queues, options = {}) {
  const warnings = [];
  const broker = new MemoryBroker({ now: () => Date.now() });
  const log = (_, message, { queue, job }) =>
    void (/has no key/.test(message) && warnings.push([queue, job]));
  const jobs = createJobs({ queues, broker: () => broker, log, ...options });
  const drain = () => jobs.drain({ budget: { maxWaitMs: 0 } });
  return { jobs, warnings, drain, [Symbol.asyncDispose]: () => jobs.close() };
}

test.each([{ ordered: true }, { running: 2 }, { rate: { jobs: 1, per: "1m" } }])(
  "with %j, each queue warns once, whoever enqueues",
  async (perKey) => {
    const options = { limits: { perKey } };
    const queues = [
      queue("plain").handle(() => {}, options),
      queue("batches").handleBatch(() => {}, options),
      queue("runs").workflow(async () => {}, options),
    ];
    await using app = appOf(queues);
    for (const id of ["first", "second"]) {
      for (const { name } of queues)
        await app.jobs.enqueueMany(queue(name), [
          { body: 0, key: id },
          { body: 0, id },
        ]);
      expect(await app.drain()).toMatchObject({ acked: 6 });
    }
    expect(app.warnings.toSorted()).toEqual(["batches", "plain", "runs"].map((name) => [name, "first"]));
  },
);

test.each([
  { ...ORDERED, keyOptional: true },
  { limits: { running: 2 } },
  { limits: { perKey: { ordered: false, running: undefined } } },
])("with %j, a job needs no key", async (options) => {
  const work = queue("work").handle(() => {}, options);
  await using app = appOf([work]);
  await app.jobs.enqueue(work, 0);
  expect([(await app.drain()).acked, app.warnings]).toEqual([1, []]);
});

test("the jobs of onFailure need no key", async () => {
  const alerts = queue("alerts").handle(() => {}, ORDERED);
  const work = queue("work").handle((job) => job.deadLetter("no"), ORDERED);
  await using app = appOf([work, alerts], { onFailure: alerts });
  await app.jobs.enqueue(work, 0, { key: "acme" });
  expect([(await app.drain()).acked, app.warnings]).toEqual([1, []]);
});

test("a run keeps its key when it continues, restarts or is cancelled", async () => {
  const seen = [];
  const runs = queue("runs").workflow(async (run) => {
    if (run.body === 0) await run.continue(1);
    await run.step("do", () => seen.push("do"), { undo: () => seen.push("undo") });
    await run.waitFor("never");
  }, ORDERED);
  await using app = appOf([runs]);
  await app.jobs.enqueue(runs, 0, { id: "a", key: "acme" });
  await app.drain();
  await app.jobs.cancel(runs, "a");
  await app.drain();
  await app.jobs.restart(runs, "a");
  await app.drain();
  expect([seen, app.warnings]).toEqual([["do", "undo", "do"], []]);
});
