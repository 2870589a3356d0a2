// needs: redis, postgres, nats
/** A worker or a drain that ends tells the others of its retries and sleeps. No poll finds them here. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { createJobs, queue } from "../../runtimes/app/mod.ts";
import { until } from "../support/until.ts";
import { STORES } from "../support/workflow_stores.ts";

const OPTIONS = { concurrency: 2, safetyPollMs: 3_600_000, lease: "10m" };
const KINDS = {
  retry: (work, call) =>
    work.handle(async (job) => (await call(job.body)) && job.retry({ delay: "4s" }), OPTIONS),
  sleep: (work, call) =>
    work.workflow(async (run) => {
      if (await run.step("first", () => call(run.body))) await run.sleep("nap", "4s");
      await run.step("second", () => call(run.body));
    }, OPTIONS),
};

describe.each(Object.keys(STORES))("%s", (name) => {
  let store = null;
  beforeAll(async () => {
    store = await STORES[name]();
  });
  afterAll(() => store.stop());

  /** The old app holds two jobs, which end when their gates open. The job "quick" is then put off. */
  async function deploy(kind, begin) {
    const work = queue(`q${crypto.randomUUID()}`);
    const gates = { quick: Promise.withResolvers(), slow: Promise.withResolvers() };
    const [inOld, inNext, claims] = [[], [], []];
    const appWith = (call, on) =>
      createJobs({ queues: [KINDS[kind](work, call)], broker: () => store.connect(), on, log() {} });
    const old = appWith((body) => inOld.push(body) && gates[body].promise.then(() => body === "quick"));
    const next = appWith(
      (body) => !inNext.push(body),
      (event) => event.type === "claimed" && claims.push(event),
    );
    await old.enqueueMany(work, [{ body: "quick" }, { body: "slow" }]);
    const running = begin(old);
    await until("the old app runs both jobs", () => inOld.length === 2);
    await next.start();
    // NATS' claims wait at the broker.
    await until("the next worker is idle", () => name === "nats" || claims.length > 0);
    await Bun.sleep(200);
    const isPutOff = async () => (await next.counts(work)).delayed === 1;
    const arrives = async () => {
      await until("the next worker has the job", () => inNext.includes("quick"));
      gates.slow.resolve();
      await Promise.all([old.close(), next.close()]);
      expect(inNext).toEqual(["quick"]);
    };
    return { old, gates, running, isPutOff, arrives };
  }

  describe.each(Object.keys(KINDS))("a %s", (kind) => {
    test.concurrent("during a stop goes on while the old worker finishes a slow job", async () => {
      const { old, gates, arrives } = await deploy(kind, (app) => app.start());
      void old.close();
      gates.quick.resolve();
      await arrives();
    }, 60_000);

    test.concurrent("from before a stop goes on", async () => {
      const { old, gates, isPutOff, arrives } = await deploy(kind, (app) => app.start());
      gates.quick.resolve();
      await until("the job is put off", isPutOff);
      void old.close();
      await arrives();
    }, 60_000);

    test.concurrent("of a drain goes on after its end", async () => {
      const { gates, running, arrives } = await deploy(kind, (app) => app.drain({ budget: { maxWait: 0 } }));
      gates.slow.resolve();
      gates.quick.resolve();
      await running;
      await arrives();
    }, 60_000);
  });

  test("a retry goes on if its worker stops during an earlier retry, which filled its claim", async () => {
    const work = queue(`q${crypto.randomUUID()}`);
    const gates = [Promise.withResolvers(), Promise.withResolvers()];
    const [calls, claims] = [[], []];
    // A key's next job wakes nobody if the worker before takes it.
    const options = { ...OPTIONS, concurrency: 1, limits: { perKey: { running: 1 } } };
    const handled = work.handle(async (job) => {
      calls.push(`${job.body} ${job.attempt}`);
      await gates[job.attempt - 1].promise;
      if (job.attempt === 1) job.retry({ delay: job.body === "late" ? "4s" : 100 });
    }, options);
    const appWith = (on) => createJobs({ queues: [handled], broker: () => store.connect(), on, log() {} });
    const [old, next] = [appWith(), appWith((event) => event.type === "claimed" && claims.push(event))];
    for (const body of ["late", "soon"]) await old.enqueue(work, body, { key: "ada" });
    await old.start();
    await until("the old app runs a job", () => calls.length === 1);
    await next.start();
    await until("the next worker is idle", () => name === "nats" || claims.length > 0);
    await Bun.sleep(200);
    gates[0].resolve();
    await until("a retry runs", () => calls.length === 3);
    const closing = old.close();
    gates[1].resolve();
    await closing;
    await until("the other retry runs", () => calls.length === 4);
    await next.close();
    expect(calls.toSorted()).toEqual(["late 1", "late 2", "soon 1", "soon 2"]);
  }, 60_000);
});
