// needs: redis, nats
/** The promises of the manual that other tests hold only in memory, or on one broker. */
import { afterAll, afterEach, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import * as v from "valibot";
import { createJobs, PermanentError, queue } from "../../runtimes/app/mod.ts";
import { startRedisOverHttp } from "../support/gateway.ts";
import { until } from "../support/until.ts";
import { STORES } from "../support/workflow_stores.ts";

setDefaultTimeout(240_000);

const aborted = (signal) => until("the signal aborts", () => signal.aborted);
const range = (length) => Array.from({ length }, (_, n) => n);

const BROKERS = { Redis: () => startRedisOverHttp(), NATS: STORES.nats };

describe.each(Object.entries(BROKERS))("%s", (_, start) => {
  let server = null;
  const apps = [];
  beforeAll(async () => {
    server = await start();
  });
  afterEach(() => Promise.all(apps.splice(0).map((jobs) => jobs.close())));
  afterAll(() => server.stop());

  function app(work, more = {}) {
    apps.push(createJobs({ queues: [work], broker: () => server.connect(), log() {}, ...more }));
    return apps.at(-1);
  }

  /** Starts a worker with one job, whose id is `a`. */
  async function begin(work, { body = null, ...more } = {}) {
    const jobs = app(work, more);
    await jobs.enqueue(work, body, { id: "a" });
    await jobs.start();
    return {
      jobs,
      result: () => jobs.result(work, "a", { timeout: "90s" }),
      reaches: (status) =>
        until(`the run is ${status}`, async () => (await jobs.find(work, "a"))?.run?.status === status),
    };
  }

  /** Stops a worker after the first entry in `seen`, and starts another. */
  async function interrupt(work, seen) {
    const { jobs } = await begin(work, { grace: 0, abortWaitMs: 60_000, settleWaitMs: 60_000 });
    await until("the job runs", () => seen.length > 0);
    await jobs.close();
    const next = app(work);
    await next.start();
    return await next.result(work, "a", { timeout: "90s" });
  }

  describe("handlers", () => {
    const once = { maxAttempts: 1, keepDone: { for: "1h" } };

    test("a stop uses no attempt, and catching its abort does not finish the job", async () => {
      const seen = [];
      const work = queue("caught").handle(
        async ({ id, attempt, signal }) => {
          if (seen.push(`${id}${attempt}`) === 1) await aborted(signal);
        },
        { ...once, maxAttempts: 2 },
      );
      await interrupt(work, seen);
      expect(seen).toEqual(["a1", "a1"]);
    });

    test("an interrupted job that enqueues its remaining work is done", async () => {
      const seen = [];
      const work = queue("rest").handle(async (job) => {
        if (seen.push(job.body) === 1) await aborted(job.signal).then(() => job.enqueue(work, "rest"));
      }, once);
      await interrupt(work, seen);
      await until("the rest has run", () => seen.includes("rest"));
      expect(seen).toEqual([null, "rest"]);
    });

    test("a batch's job that was acked before an abort is done", async () => {
      const seen = [];
      const work = queue("acked").handleBatch(
        async ([job]) => {
          job.ack();
          if (seen.push(job.id) === 1) await aborted(job.signal);
        },
        { ...once, batchSize: 2 },
      );
      await interrupt(work, seen);
      expect(seen).toEqual(["a"]);
    });

    test("a handler that ignores an abort does not hold up the next job", async () => {
      const next = Promise.withResolvers();
      const handle = ({ id }) => (id === "a" ? next.promise : next.resolve(id));
      const work = queue("deaf").handle(handle, { ...once, timeout: 50 });
      const { jobs } = await begin(work, { abortWaitMs: 50 });
      await jobs.enqueue(work, null, { id: "b" });
      expect(await next.promise).toBe("b");
    });

    test("a timeout aborts the signal, and uses an attempt", async () => {
      const work = queue("slow").handle((job) => aborted(job.signal), { ...once, timeout: 50 });
      const { result } = await begin(work);
      expect(await result().catch((error) => error.failure.message)).toContain("timeout");
    });

    test("a Date arrives as a string, and a failure's logs have no body", async () => {
      const [seen, lines] = [[], []];
      const work = queue("dates").handle((job) => {
        seen.push(job.body);
        throw new PermanentError("Refused");
      });
      const { jobs, result } = await begin(work, { body: new Date(0), log: (...line) => lines.push(line) });
      expect(await result().catch((error) => error.code)).toBe("job-failed");
      await jobs.close();
      expect(seen).toEqual(["1970-01-01T00:00:00.000Z"]);
      expect(JSON.stringify(lines)).toContain("Refused");
      expect(JSON.stringify(lines)).not.toContain("1970-01");
    });

    test("a job from before its queue had a schema fails at once", async () => {
      const work = queue("typed", { body: v.string() }).handle(() => {});
      const old = queue("typed").handle(() => {});
      await app(old).enqueue(old, 7);
      const jobs = app(work);
      await jobs.start();
      await until("it has failed", async () => (await jobs.counts(work)).failed === 1);
    });

    test.each([false, true])("a priority within a key, with ordered: %p", async (ordered) => {
      const seen = [];
      const options = ordered ? { limits: { perKey: { ordered } } } : {};
      const work = queue(`urgent-${ordered}`).handle((job) => void seen.push(job.body), options);
      const jobs = app(work);
      await jobs.drain();
      await jobs.enqueueMany(
        work,
        range(30).map((body) => ({ body, key: "k", priority: body === 29 ? "high" : "normal" })),
      );
      await jobs.start();
      await until("all have run", () => seen.length === 30);
      if (ordered) expect(seen).toEqual(range(30));
      else expect(seen.indexOf(29)).toBeGreaterThan(0);
    });
  });

  describe("workflows", () => {
    test("a wait outside steps blocks the run", async () => {
      const { reaches } = await begin(queue("outside").workflow(() => new Promise(() => {})));
      await reaches("blocked");
    });

    test("a waiting run frees its slot, and a cancel skips its finally", async () => {
      const seen = [];
      const flow = (run) => (run.id === "a" ? run.waitFor("go").finally(() => seen.push("finally")) : run.id);
      const work = queue("dropped").workflow(flow, { concurrency: 1 });
      const { jobs, reaches } = await begin(work);
      await reaches("waiting");
      await jobs.enqueue(work, null, { id: "b" });
      expect(await jobs.result(work, "b", { timeout: "90s" })).toBe("b");
      await jobs.cancel(work, "a");
      await reaches("cancelled");
      expect(seen).toEqual([]);
    });

    test("an interruption is invisible, and the step keeps its idempotency key", async () => {
      const seen = [];
      const step = async ({ idempotencyKey, signal }) => {
        if (seen.push(idempotencyKey) === 1) await aborted(signal);
        signal.throwIfAborted();
        return "done";
      };
      const work = queue("invisible").workflow((run) => run.step("a", step).catch(() => seen.push("error")));
      expect(await interrupt(work, seen)).toBe("done");
      expect(seen).toEqual([seen[0], seen[0]]);
    });

    test("a changed call blocks a run, and run.changed lets it replay its outcomes", async () => {
      const seen = [];
      const version = (isNew) =>
        queue("changed").workflow(async (run) => {
          if (isNew(run)) await run.step("new", () => seen.push("new"));
          const value = await run.step("value", () => new Map([[seen.push("value"), new Date(0)]]));
          const fail = () => Promise.reject(new PermanentError(`${seen.push("fail")}`));
          const error = await run.step("fail", fail).catch(({ name }) => name);
          await run.waitFor("go");
          return [value.get(1).getTime(), error];
        });
      const first = await begin(version(() => false));
      await first.reaches("waiting");
      await first.jobs.close();
      const second = await begin(version(() => true));
      await second.jobs.signal(queue("changed"), "a", "go", 1);
      await second.reaches("blocked");
      await second.jobs.close();
      const fixed = version((run) => run.changed("new"));
      await app(fixed).resume(fixed, "a");
      expect(await (await begin(fixed)).result()).toEqual([0, "StepError"]);
      expect(seen).toEqual(["value", "fail"]);
    });

    test("undos run in reverse, the rest is reported, and the run cannot resume", async () => {
      const undone = [];
      const work = queue("undone").workflow(async (run) => {
        const undo = (value) => undone.push(value);
        for (const name of ["a", "b"]) await run.step(name, () => name, { undo });
        await run.step("c", () => Promise.reject(new Error("Away")), { undo, maxAttempts: 1 });
      });
      const { jobs, reaches } = await begin(work);
      await reaches("failed");
      await until("it is a dead letter", async () => (await jobs.find(work, "a")).state === "dead");
      expect(undone).toEqual(["b", "a"]);
      expect((await jobs.find(work, "a")).run.notUndone).toMatchObject([{ step: "c", reason: "threw" }]);
      expect(await jobs.resume(work, "a").catch((error) => error.code)).toBe("run-refused");
    });

    test("a journal holds the body as its schema has parsed it", async () => {
      const work = queue("parsed", { body: v.pipe(v.string(), v.transform(atob)) });
      const flow = (run) => run.waitFor("go").then(() => run.body);
      const first = await begin(work.workflow(flow), { body: btoa("plain") });
      await first.reaches("waiting");
      await first.jobs.close();
      const second = await begin(queue("parsed").workflow(flow));
      await second.jobs.signal(work, "a", "go", 1);
      expect(await second.result()).toBe("plain");
    });
  });
});
