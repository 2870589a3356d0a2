// needs: redis, postgres, nats
/** The API names the reason why a job waits, on every broker. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { queue } from "../../runtimes/app/mod.ts";
import { until } from "../support/until.ts";
import { STORES } from "../support/workflow_stores.ts";
import { apiApp } from "../surfaces/http/api_app.ts";

const HOURLY = { jobs: 1, per: "1 hour" };

describe.each(["sqlite", "redis", "postgres", "nats"])("%s", (name) => {
  let store = null;
  let apps = 0;
  beforeAll(async () => {
    store = await STORES[name]();
  });
  afterAll(() => store.stop());

  /** A job with the body "hangs" runs until the test ends. */
  function appWith(options) {
    const end = Promise.withResolvers();
    const started = [];
    const work = queue(`q${apps++}`).handle(({ id, body }) => {
      started.push(id);
      return body === "hangs" ? end.promise : undefined;
    }, options);
    const app = apiApp({ queues: [work], broker: () => store.connect() });
    return {
      ...app,
      work,
      add: (id, given = {}, body = "") => app.jobs.enqueue(work, body, { id, ...given }),
      hasStarted: (id) => until(`${id} has started`, () => started.includes(id)),
      reasonOf: async (id) => (await app.get(`queues/${work.name}/jobs/${id}`)).waitReason,
      [Symbol.asyncDispose]() {
        end.resolve();
        return app.jobs.close();
      },
    };
  }

  test("a worker, or the queue's pause", async () => {
    await using app = appWith();
    await app.add("a");
    await app.add("reminder", { delay: "1 day" });
    expect(await app.reasonOf("a")).toBe("worker");
    await app.jobs.pauseQueue(app.work);
    expect(await app.reasonOf("a")).toBe("queuePaused");
    expect(await app.reasonOf("reminder")).toBeUndefined();
  });

  test("a key's pause, also for the job that it has delayed", async () => {
    await using app = appWith();
    await app.jobs.pauseKey(app.work, "acme");
    for (const id of ["a", "b"]) await app.add(id, { key: "acme" });
    await app.add("reminder", { key: "acme", delay: "1 day" });
    expect(await app.reasonOf("a")).toBe("keyPaused");
    await app.drain();
    expect(await app.reasonOf("a")).toBe("keyPaused");
    expect(await app.reasonOf("b")).toBe("keyPaused");
    expect(await app.reasonOf("reminder")).toBeUndefined();
    for (const query of ["", "?key=acme"]) {
      const { jobs } = await app.get(`queues/${app.work.name}/delayed${query}`);
      const reasons = Object.fromEntries(jobs.map(({ id, waitReason }) => [id, waitReason]));
      expect(reasons.a).toBe("keyPaused");
      expect(reasons).toHaveProperty("reminder", undefined);
    }
    await app.jobs.resumeKey(app.work, "acme");
    expect(await app.reasonOf("a")).toBe("worker");
  });

  test("a key's limit, only for the jobs behind it", async () => {
    await using app = appWith({ prefetch: 1, limits: { perKey: { running: 1 } } });
    await app.jobs.start();
    await app.add("first", { key: "acme" }, "hangs");
    await app.hasStarted("first");
    await app.add("behind", { key: "acme" });
    expect(await app.reasonOf("behind")).toBe("keyLimit");
    await app.add("other", { key: "globex" });
    expect(await app.reasonOf("behind")).toBe("keyLimit");
    expect(await app.reasonOf("other")).toBe("worker");
  });

  test("a key's rate", async () => {
    await using app = appWith({ limits: { perKey: { rate: HOURLY } } });
    await app.drain();
    for (const id of ["a", "b", "c"]) await app.add(id, { key: "acme" });
    await app.add("reminder", { key: "acme", delay: "10 minutes" });
    await app.drain();
    expect(await app.reasonOf("b")).toBe("keyLimit");
    expect(await app.reasonOf("c")).toBe("keyLimit");
    expect(await app.reasonOf("reminder")).toBeUndefined();
  });

  test("the queue's limit of running jobs", async () => {
    await using app = appWith({ concurrency: 10, limits: { running: 1 } });
    await app.jobs.start();
    await app.add("first", {}, "hangs");
    await app.hasStarted("first");
    await app.add("behind");
    expect(await app.reasonOf("behind")).toBe("limit");
  });

  test("the queue's rate", async () => {
    await using app = appWith({ limits: { rate: HOURLY } });
    for (const id of ["a", "b"]) await app.add(id);
    await app.drain();
    expect(await app.reasonOf("b")).toBe("limit");
  });
});
