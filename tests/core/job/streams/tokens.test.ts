// needs: redis, nats, postgres
/** A token opens one job for that job's whole life, and no other job with its id. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { createJobs, PermanentError, queue } from "../../../../runtimes/app/mod.ts";
import { JobStream } from "../../../../src/http/clients/stream.ts";
import { until } from "../../../support/until.ts";
import { STORES, type Store } from "../../../support/workflow_stores.ts";

setDefaultTimeout(120_000);

describe.each(["sqlite", "redis", "nats", "postgres"])("on %s", (name) => {
  let store: Store;
  beforeAll(async () => {
    store = await STORES[name]();
  });
  afterAll(() => store.stop());

  async function start(work) {
    const broker = () => store.connect();
    const jobs = createJobs({ queues: [work], broker, streamSecret: "signs-stream-tokens", log() {} });
    await jobs.start();
    const fetch = (url, init) => jobs.stream(new Request(url, init));
    return {
      jobs,
      token: () => jobs.streamToken(work, "a"),
      /** Returns the text that a page gets, and the result or the failure. */
      async read(token) {
        const stream = new JobStream({ url: "http://127.0.0.1/live", token: () => token, fetch });
        const end = await stream.follow(() => {}).catch(({ code, message }) => ({ code, message }));
        return { text: stream.text, end };
      },
      [Symbol.asyncDispose]: () => jobs.close(),
    };
  }

  test("a job that takes the id at once stays hidden, while it runs and afterwards", async () => {
    const go = Promise.withResolvers();
    const work = queue("reused").handle(async (job) => {
      job.write(job.body);
      if (job.body === "Bob") await go.promise;
      return job.body;
    });
    await using app = await start(work);
    await app.jobs.enqueue(work, "Ada", { id: "a" });
    const ofAda = await app.token();
    expect(await app.read(ofAda)).toEqual({ text: "Ada", end: "Ada" });
    await app.jobs.delete(work, "a");
    await app.jobs.enqueue(work, "Bob", { id: "a" });
    await until("Bob's job runs", async () => (await app.jobs.find(work, "a")).attempts > 0);
    const gone = { text: "", end: { code: "unknown-job" } };
    expect(await app.read(ofAda).finally(go.resolve)).toMatchObject(gone);
    expect(await app.read(await app.token())).toEqual({ text: "Bob", end: "Bob" });
    expect(await app.read(ofAda)).toMatchObject(gone);
  });

  test("a token outlasts a delay, a retry and a redrive, and shows no error", async () => {
    let calls = 0;
    const handler = (job) => {
      if (++calls === 1) return job.retry({ delay: 50 });
      if (calls === 2) throw new PermanentError("private");
      job.write("text");
      return 1;
    };
    const work = queue("redriven").handle(handler);
    await using app = await start(work);
    await app.jobs.enqueue(work, null, { id: "a", delay: 50 });
    const token = await app.token();
    expect((await app.read(token)).end).toEqual({ code: "job-failed", message: "The job has failed" });
    await app.jobs.redrive(work, { ids: ["a"] });
    expect(await app.read(token)).toEqual({ text: "text", end: 1 });
  });

  test("a run's token outlasts a failed step, a resume, a continue and a restart", async () => {
    let calls = 0;
    const work = queue("runs").workflow(async (run) => {
      await run.step("call", () => (++calls === 1 ? Promise.reject(new PermanentError("private")) : 0));
      return run.body === 0 ? run.continue(1) : "end";
    });
    await using app = await start(work);
    await app.jobs.enqueue(work, 0, { id: "a" });
    const token = await app.token();
    expect((await app.read(token)).end).toEqual({ code: "job-failed", message: "The job has failed" });
    await app.jobs.resume(work, "a");
    expect((await app.read(token)).end).toBe("end");
    await app.jobs.restart(work, "a");
    expect((await app.read(token)).end).toBe("end");
  });

  test("the token of a waiting job does not show the running one before it", async () => {
    const go = Promise.withResolvers();
    const work = queue("unique").handle((job) => go.promise.then(() => job.write(job.body) ?? job.body));
    await using app = await start(work);
    await app.jobs.enqueue(work, "Ada", { id: "a", unique: "untilStarted" });
    await until("Ada's job runs", async () => (await app.jobs.find(work, "a")).attempts > 0);
    await app.jobs.enqueue(work, "Bob", { id: "a", unique: "untilStarted", delay: 300 });
    const reading = app.read(await app.token());
    go.resolve();
    expect(await reading).toEqual({ text: "Bob", end: "Bob" });
  });
});
