// needs: nats, redis
/** With `dedupeWindow: 0`, an id is free when its job ends. Redis passes the same programs. */
import { describe, expect, test } from "bun:test";
import { createJobs, every, queue, schedules } from "../../../runtimes/app/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { tapped } from "../../support/nats_tap.ts";
import { redisForFile } from "../../support/redis_fixture.ts";
import { WebSocketProxy } from "../../support/ws_proxy.ts";
import { meteredApp } from "./metered_app.ts";

const AT_END = { dedupeWindow: 0 };
const nats = natsForFile(undefined, { version: "newest" });
const SERVERS = { Redis: redisForFile(), NATS: nats };

function appOn(server, ...queues) {
  return createJobs({ broker: () => server.connect(), queues, schedules: schedules(), log() {} });
}

function setUp(server, handle = () => {}, options = {}, window = AT_END) {
  const ran = [];
  const work = queue(server.name(), window).handle((job) => {
    ran.push(job.body);
    return handle(job);
  }, options);
  const jobs = appOn(server, work);
  const adds = async (body, more) => !(await jobs.enqueue(work, body, { id: "a", ...more })).duplicate;
  return { ran, work, jobs, adds };
}

describe.each(Object.keys(SERVERS))("%s", (name) => {
  const server = SERVERS[name];

  test.each([{}, { key: "k" }])("with %j, the id is taken while its job waits or runs", async (more) => {
    const added = [];
    const { ran, jobs, adds } = setUp(server, async () => void added.push(await adds("running", more)));
    for (const n of [0, 1, 2, 3]) {
      added.push(await adds(n, more), await adds("waiting", more));
      await jobs.drain();
      expect(added.splice(0)).toEqual([true, false, false]);
    }
    expect(ran).toEqual([0, 1, 2, 3]);
  });

  test("a delay and a retry keep the id, and a cancel or a clear frees it", async () => {
    const { work, jobs, adds } = setUp(server, (job) => job.retry({ delay: "1h" }));
    expect([await adds(0, { delay: "1h" }), await adds(1)]).toEqual([true, false]);
    await jobs.cancel(work, "a");
    expect(await adds(2)).toBe(true);
    await jobs.drain();
    expect(await adds(3)).toBe(false);
    for (const n of [4, 5, 6]) {
      await jobs.clear(work, { state: n === 4 ? "delayed" : "ready" });
      expect([await adds(n), await adds(n)]).toEqual([true, false]);
    }
    expect(await jobs.counts(work)).toMatchObject({ ready: 1, delayed: 0 });
  });

  test("a dead letter frees the id, and its redrive takes it again", async () => {
    const { ran, work, jobs, adds } = setUp(server, (job) =>
      job.body === 0 ? job.deadLetter("no") : undefined,
    );
    for (const n of [0, 1, 2, 3]) {
      await adds(n);
      await jobs.drain();
    }
    await jobs.redrive(work);
    expect(await adds(4)).toBe(false);
    await jobs.drain();
    expect([await adds(5), await adds(6)]).toEqual([true, false]);
    expect(ran).toEqual([0, 1, 2, 3, 0]);
  });

  test("of producers that race, one adds its job", async () => {
    const { ran, work, jobs } = setUp(server);
    await jobs.drain();
    const producers = [0, 1, 2, 3].map(() => appOn(server, work));
    for (const body of [0, 1, 2, 3]) {
      const twice = Array(2).fill({ body, id: "a" });
      const results = await Promise.all(producers.map((one) => one.enqueueMany(work, twice)));
      expect(results.flat().filter(({ duplicate }) => !duplicate)).toHaveLength(1);
      await jobs.drain();
    }
    expect(ran).toEqual([0, 1, 2, 3]);
  });

  test("follow-ups can take turns with two ids", async () => {
    const { ran, work, jobs, adds } = setUp(server, (job) => {
      if (job.body < 4) job.enqueue(work, job.body + 1, { id: job.id === "a" ? "b" : "a" });
    });
    await adds(0);
    await jobs.drain();
    expect(ran).toEqual([0, 1, 2, 3, 4]);
  });

  test("a follow-up can have its sender's id", async () => {
    const { ran, work, jobs, adds } = setUp(server, (job) => {
      if (job.body < 2) job.enqueue(work, job.body + 1, { id: "a" });
    });
    await adds(0);
    await jobs.drain();
    expect(ran).toEqual([0, 1, 2]);
  });

  test("a run keeps its id as long as its result", async () => {
    const flow = queue(server.name()).workflow((run) => run.step("one", () => 1));
    const jobs = appOn(server, flow);
    const starts = async () => !(await jobs.enqueue(flow, 0, { id: "a" })).duplicate;
    expect([await starts(), await starts()]).toEqual([true, false]);
    await jobs.drain();
    expect(await starts()).toBe(false);
    await jobs.delete(flow, "a");
    expect(await starts()).toBe(true);
  });

  test("two workers run each occurrence of a schedule once", async () => {
    const ids = [];
    const { work, jobs } = setUp(server, ({ id }) => void ids.push(id));
    await jobs.schedules.set(every("tick", "1s", work, 0));
    const apps = [jobs, appOn(server, work)];
    await eventually(
      () => Promise.all(apps.map((one) => one.drain({ budget: { maxWait: 0 } }))),
      () => ids.length > 1,
    );
    expect(ids).toEqual([...new Set(ids)]);
  });
});

test("a job without a record keeps its id until it ends", async () => {
  const { ran, work, jobs, adds } = setUp(nats);
  await jobs.drain();
  await nats.operator.nc.jetstream().publish(`eddy.jobs.${work.name}`, "0", { msgID: "id:a" });
  for (const n of [1, 2, 3]) {
    expect(await adds("waiting")).toBe(false);
    await jobs.drain();
    expect(await adds(n)).toBe(true);
  }
  expect(ran).toEqual([0, 1, 2]);
});

test("an enqueue downloads no more after many uses of its id", async () => {
  const { work, jobs } = setUp(nats);
  const producer = meteredApp(nats);
  const bytes = [];
  for (let n = 0; n < 20; n++) {
    producer.received.bytes = 0;
    await producer.jobs.enqueue(work, n, { id: "a" });
    bytes.push(producer.received.bytes);
    await jobs.drain();
  }
  expect(bytes[19]).toBeLessThan(1.5 * bytes[4]);
});

describe.each(["waits", "has ended"])("a request that is sent again when its job %s", (state) => {
  test.each([
    [AT_END, {}],
    [AT_END, { id: "a" }],
    [AT_END, { id: "a", key: "k" }],
    [{}, { id: "a", key: "k" }],
  ])("counts once and is no duplicate: %j %j", async (window, options) => {
    const { ran, work, jobs } = setUp(nats, undefined, {}, window);
    await using stack = new AsyncDisposableStack();
    const proxy = stack.adopt(await WebSocketProxy.start(Number(new URL(nats.server.url).port)), (one) =>
      one.stop(),
    );
    let isFirst = true;
    const openWebSocket = tapped((text) => {
      if (!isFirst || !text.includes(options.key ? "MSG.DELETE" : "Nats-Msg-Id")) return;
      isFirst = false;
      proxy.deaden("back");
    });
    const producer = createJobs({ broker: () => nats.connect({ url: proxy.url, openWebSocket }) });
    const enqueuing = producer.enqueue(work, 0, options);
    await eventually(
      () => jobs.counts(work),
      ({ ready }) => !isFirst && ready > 0,
    );
    if (state === "has ended")
      await eventually(
        () => jobs.drain(),
        () => ran.length > 0,
      );
    proxy.revive();
    proxy.cut();
    expect(await enqueuing).toMatchObject({ duplicate: false });
    await jobs.drain();
    expect(ran).toEqual([0]);
  });
});
