// needs: redis, postgres, nats
/** The routes change exactly the jobs and runs that a caller has listed. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { wrapQueue } from "../../adapters/kit/wrap_queue.ts";
import { createJobs, PermanentError, queue } from "../../runtimes/app/mod.ts";
import { wrapBroker } from "../core/schedules/station.ts";
import { sharedTest } from "../support/shared_test.ts";
import { until } from "../support/until.ts";
import { STORES, type Store } from "../support/workflow_stores.ts";

const TOKEN = "a-token-for-this-test";
const GONE_RUN = `run-${"0".repeat(22)}`;
const NONE = { refused: [], stale: [], left: [] };
const named = (options = {}) => queue<string>(`q${crypto.randomUUID()}`, options);
const refsOf = (listed) => listed.map(({ ref }) => ref);

describe.each(Object.keys(STORES))("%s", (name) => {
  const shared = sharedTest(name, ["memory", "postgres"]);
  let store: Store;
  beforeAll(async () => {
    store = await STORES[name]();
  });
  afterAll(() => store.stop());

  function open(work, connect = () => store.connect()) {
    const jobs = createJobs({ broker: connect, queues: [work], log() {} });
    const routes = jobs.dashboard({ token: TOKEN });
    const send = async (method, path, options = undefined) => {
      const url = `http://localhost/v1/${path.replace(/^(?!runs)/, `queues/${work.name}/`)}`;
      const headers = { authorization: `Bearer ${TOKEN}` };
      const response = await routes(new Request(url, { method, headers, body: JSON.stringify(options) }));
      const { queue: _, ...reply } = await response.json();
      return reply;
    };
    return {
      jobs,
      get: (path) => send("GET", path),
      post: (path, options = undefined) => send("POST", path, options),
      listed: async (state) => (await jobs.peek(work, { state })).jobs,
      drain: () =>
        until("no job is due", async () => {
          await jobs.drain({ budget: { maxWait: 0 } });
          const { ready, running } = await jobs.counts(work);
          return ready + running === 0;
        }),
      [Symbol.asyncDispose]: () => jobs.close(),
    };
  }

  /** Returns an app with the dead letters `a`, `b` and `c`, which all have one id. */
  async function withDeadLetters() {
    const work = named({ dedupeWindow: 0 }).handle(({ body }) => Promise.reject(new PermanentError(body)));
    const app = open(work);
    for (const body of "abc") {
      await app.jobs.enqueue(work, body, { id: "same" });
      await app.drain();
    }
    const dead = async () => (await app.listed("failed")).map(({ body }) => body);
    return { ...app, dead, refs: refsOf(await app.listed("failed")) };
  }

  test("a ref shows, deletes and redrives one of several dead letters with an id", async () => {
    await using app = await withDeadLetters();
    const [a, b, c] = app.refs;
    expect(await app.get(`jobs/same?ref=${b}`)).toMatchObject({
      ref: b,
      failure: { message: "PermanentError: b" },
    });
    expect(await app.post("delete", { refs: [b] })).toEqual({ ...NONE, deleted: 1, cancelled: 0 });
    expect(await app.post("redrive", { refs: [b, a] })).toEqual({ ...NONE, redriven: 1, stale: [b] });
    await app.drain();
    expect(await app.dead()).toEqual(["c", "a"]);
    expect(await app.post("delete", { refs: [a, b, c] })).toMatchObject({ deleted: 1, stale: [a, b] });
    expect(await app.dead()).toEqual(["a"]);
  });

  shared("a repeated request gets the first answer", async () => {
    await using app = await withDeadLetters();
    const options = { refs: app.refs.slice(1), requestId: "first" };
    for (const _ of [1, 2])
      expect(await app.post("delete", options)).toEqual({ ...NONE, deleted: 2, cancelled: 0 });
    expect(await app.post("delete", { ...options, requestId: "second" })).toMatchObject({
      deleted: 0,
      stale: options.refs,
    });
    expect(await app.post("delete", options)).toMatchObject({ deleted: 2 });
    expect(await app.post("delete", { ...options, refs: app.refs })).toMatchObject({ deleted: 1 });
  });

  shared("missing or misplaced refs change nothing", async () => {
    await using app = await withDeadLetters();
    const { refs } = app;
    for (const [path, options] of [
      ["delete", undefined],
      ["delete", {}],
      ["delete", { refs: null }],
      ["delete", { refs: [null] }],
      ["delete", { refs: Array(1_001).fill(refs[0]) }],
      ["clear", { states: ["failed"], refs }],
      ["redrive", { requestId: "without-refs" }],
      ["redrive", { refs, limit: 1 }],
      ["runs/delete", { refs: [GONE_RUN] }],
      ["runs/delete", { queue: "any", refs }],
      ["delete", { refs: [GONE_RUN] }],
      ["jobs/same/delete?ref=", undefined],
    ])
      expect(await app.post(path, options)).toMatchObject({ code: "invalid-option" });
    expect(await app.post("delete", { refs: [] })).toMatchObject({ deleted: 0 });
    expect(await app.post("redrive", { refs: [] })).toMatchObject({ redriven: 0 });
    expect(await app.post(`jobs/other/delete?ref=${refs[0]}`)).toMatchObject({ code: "stale-ref" });
    expect(await app.dead()).toEqual(["a", "b", "c"]);
  });

  test("deleting a delayed job spares the running one with its id", async () => {
    const gate = Promise.withResolvers();
    const signals = [];
    const work = named().handle(({ signal }) => signals.push(signal) && gate.promise);
    await using app = open(work);
    await app.jobs.start();
    await app.jobs.enqueue(work, "old", { id: "doc", unique: "latest" });
    await until("it runs", () => signals.length === 1);
    await app.jobs.enqueue(work, "new", { id: "doc", unique: "latest", delay: "1h" });
    const [ref] = refsOf(await app.listed("delayed"));
    expect(await app.post(`jobs/doc/cancel?ref=${ref}`)).toMatchObject({ was: "delayed" });
    expect(await app.post(`jobs/doc/cancel?ref=${ref}`)).toMatchObject({ code: "stale-ref" });
    expect(await app.get(`jobs/doc?ref=${ref}`)).toMatchObject({ state: "held", isRefStale: true });
    expect(signals[0].aborted).toBe(false);
    gate.resolve();
  });

  test("one request deletes the listed jobs of an ordered key, and none that came later", async () => {
    const work = named().handle(() => {}, { limits: { perKey: { ordered: true } } });
    await using app = open(work);
    await app.jobs.pauseQueue(work);
    await app.jobs.enqueueMany(work, Array(130).fill({ body: "listed", key: "acme" }));
    const refs = refsOf((await app.get("ready?limit=1000")).jobs);
    await app.jobs.enqueue(work, "later", { key: "acme" });
    let [deleted, left] = [0, refs];
    while (left.length > 0) {
      const reply = await app.post("delete", { refs: left });
      [deleted, left] = [deleted + reply.deleted, reply.left];
    }
    expect(deleted).toBe(130);
    expect(await app.listed("ready")).toMatchObject([{ body: "later" }]);
  });

  /** Returns an app with runs that sleep twice. */
  async function withRuns(...ids) {
    const events = [];
    const work = named().workflow(async (run) => {
      await run.step("charge", () => {}, { undo: () => void events.push(`refund ${run.id}`) });
      await run.sleep("first", "3 days");
      await run.step("ship", () => void events.push(`ship ${run.id}`));
      await run.sleep("second", "3 days");
    });
    const app = open(work);
    const add = async (id) => {
      await app.jobs.enqueue(work, "order", { id, tags: ["shop"] });
      await app.drain();
    };
    for (const id of ids) await add(id);
    const runs = async () => (await app.jobs.list({ queue: work })).runs;
    return { ...app, work, events, add, runs };
  }

  test("an action on listed runs spares those that match later", async () => {
    await using app = await withRuns("listed", "paused");
    const [paused, listed] = refsOf(await app.runs());
    await app.add("later");
    await app.jobs.pause(app.work, "paused");
    const options = {
      queue: app.work.name,
      tag: "shop",
      state: "sleeping",
      refs: [paused, listed, GONE_RUN],
    };
    expect(await app.post("runs/cancel", options)).toEqual({
      ...NONE,
      changed: 1,
      stale: [paused, GONE_RUN],
    });
    await app.drain();
    expect(app.events).toEqual(["refund listed"]);
  });

  shared("a run's ref lasts until its restart", async () => {
    await using app = await withRuns("a");
    const [ref] = refsOf(await app.runs());
    expect(await app.get(`jobs/a?ref=${ref}`)).toMatchObject({ runRef: ref });
    expect(await app.post(`jobs/a/cancel?ref=${ref}`)).toMatchObject({ run: "sleeping" });
    await app.drain();
    const restart = () => app.post("runs/restart", { queue: app.work.name, refs: [ref] });
    const replies = await Promise.all([restart(), restart()]);
    expect(replies.map(({ changed }) => changed).sort()).toEqual([0, 1]);
    await app.drain();
    expect(await restart()).toEqual({ ...NONE, changed: 0, stale: [ref] });
    expect(await app.post(`jobs/a/cancel?ref=${ref}`)).toMatchObject({ code: "stale-ref" });
    expect(await app.runs()).toMatchObject([{ state: "sleeping" }]);
  });

  shared.each(["run-now", "cancel"])(
    "%s names the ref of a run that is deleted meanwhile as stale",
    async (verb) => {
      await using app = await withRuns("a");
      const { ref } = await app.get("jobs/a");
      const around = async (method, call) => {
        const reply = await call();
        if (method === "findRefs") await app.jobs.delete(app.work, "a");
        return reply;
      };
      await using slow = open(app.work, () =>
        wrapBroker(store.connect(), (one) => wrapQueue(one, () => ({}), around)),
      );
      expect(await slow.post(`jobs/a/${verb}?ref=${ref}`)).toMatchObject({ code: "stale-ref" });
    },
  );

  shared("deleting a listed run that sleeps undoes it", async () => {
    await using app = await withRuns("a", "b");
    const refs = refsOf(await app.listed("delayed")).slice(0, 1);
    expect(await app.post("delete", { refs })).toEqual({ ...NONE, deleted: 0, cancelled: 1 });
    await app.drain();
    expect(app.events).toEqual(["refund a"]);
  });

  test("of two calls of runNow, one reports the run, and it skips one sleep", async () => {
    await using app = await withRuns("a");
    const { ref } = await app.get("jobs/a");
    const states = await Promise.all([1, 2].map(() => app.jobs.runNow(app.work, "a")));
    expect(states.sort()).toEqual(["delayed", "ready"]);
    await app.drain();
    expect(await app.post(`jobs/a/run-now?ref=${ref}`)).toMatchObject({ code: "stale-ref" });
    await app.drain();
    expect(app.events).toEqual(["ship a"]);
    expect(await app.runs()).toMatchObject([{ state: "sleeping" }]);
  });
});
