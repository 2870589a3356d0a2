// needs: redis, nats
/** What it costs to look for further jobs with an id, and which job the dashboard shows. */
import { afterAll, expect, test } from "bun:test";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { createJobs, PermanentError, queue } from "../../../runtimes/app/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { tapped } from "../../support/nats_tap.ts";
import { until } from "../../support/until.ts";

const [redis, nats] = await Promise.all([startRedisOverHttp(), startNats()]);
afterAll(() => Promise.all([redis.stop(), nats.stop()]));

let apps = 0;

/** A job's body is the state that it is to reach. */
function appOn(connect) {
  const { promise: closed, resolve: close } = Promise.withResolvers();
  const work = queue(`q${apps++}`, { dedupeWindow: 0 }).handle(
    async ({ body }) => {
      if (body === "dead") throw new PermanentError("Refused");
      if (body === "held") await closed;
    },
    { keepDone: {}, concurrency: 2 },
  );
  const own = connect();
  const jobs = createJobs({ queues: [work], broker: () => own, log() {} });
  const worker = createJobs({ queues: [work], broker: () => connect(), log() {} });
  return {
    ...{ jobs, work, own },
    async add(state, options = {}) {
      if (state !== "ready" && state !== "delayed") await worker.start();
      await jobs.enqueue(work, state, { id: "a", delay: state === "delayed" ? "1h" : 0, ...options });
      await eventually(
        () => jobs.find(work, "a"),
        (job) => job?.state === state,
      );
    },
    async [Symbol.asyncDispose]() {
      close();
      await Promise.all([jobs.close(), worker.close()]);
    },
  };
}

// In 0.9.0, each of these calls took one request.
test.each([
  ["ready", "untilDone", 1, 2],
  ["delayed", "untilDone", 1, 2],
  ["held", "untilDone", 1, 2],
  ["dead", "untilDone", 2, 1],
  ["done", "untilDone", 1, 1],
  ["ready", "latest", 2, 2],
  ["delayed", "latest", 2, 2],
  ["held", "latest", 2, 2],
  ["dead", "latest", 2, 1],
  ["done", "latest", 1, 1],
])(
  "a %s job with unique %s is found in %d requests, and cancelled in %d",
  async (state, unique, ...wanted) => {
    await using app = appOn(() => redis.connect());
    await app.add(state, { unique });
    const requests = [];
    for (const call of ["find", "cancel"]) {
      const before = app.own.requests;
      await app.jobs[call](app.work, "a");
      requests.push(app.own.requests - before);
    }
    expect(requests).toEqual(wanted);
  },
);

test("NATS without keepIds searches no backlog to find and cancel a debounced job", async () => {
  let sent = "";
  const openWebSocket = tapped((text) => {
    sent += text;
  });
  await using app = appOn(() => new NatsBroker({ url: nats.url, openWebSocket }));
  const { jobs, work } = app;
  await jobs.enqueueMany(work, Array(500).fill({ body: "ready" }));
  sent = "";
  await app.add("delayed", { unique: "latest" });
  expect(await jobs.cancel(work, "a")).toBe("delayed");
  expect(sent.match(/PUB /g).length).toBeLessThan(100);
});

function routesOf({ jobs, work }) {
  const dashboard = jobs.dashboard({ token: "a-token-for-this-test" });
  const headers = { authorization: "Bearer a-token-for-this-test" };
  return async (method, rest = "") => {
    const url = `http://localhost/v1/queues/${work.name}/jobs/a${rest}`;
    return await (await dashboard(new Request(url, { method, headers }))).json();
  };
}

test("the dashboard shows and deletes a dead letter whose id a newer job has used", async () => {
  await using app = appOn(() => redis.connect());
  await app.add("dead");
  await app.add("done");
  const call = routesOf(app);
  expect(await call("GET")).toMatchObject({ state: "dead" });
  expect(await call("GET", "/result")).toMatchObject({ result: null });
  expect(await call("POST", "/delete")).toMatchObject({ deleted: true });
  expect((await app.jobs.counts(app.work)).failed).toBe(0);
});

test("the route for a cancel ends both jobs", async () => {
  await using app = appOn(() => redis.connect());
  await app.add("held", { unique: "latest" });
  await app.add("delayed", { unique: "latest" });
  expect(await routesOf(app)("POST", "/cancel")).toMatchObject({ was: "held" });
  expect(await app.jobs.counts(app.work)).toMatchObject({ running: 0, delayed: 0 });
});

test("a cancel ends a redriven job and the newer one", async () => {
  await using app = appOn(() => redis.connect());
  const { jobs, work } = app;
  await app.add("dead");
  await app.add("delayed");
  await jobs.pauseQueue(work);
  await jobs.redrive(work);
  expect(await jobs.cancel(work, "a")).toBe("ready");
  expect(await jobs.find(work, "a")).toBeUndefined();
});

test("a wait for a job that fails like the one before it gets the new failure", async () => {
  await using app = appOn(() => redis.connect());
  const { jobs, work } = app;
  await app.add("dead");
  await jobs.enqueue(work, "dead", { id: "a", delay: 300 });
  await expect(jobs.result(work, "a")).rejects.toMatchObject({ name: "JobFailedError" });
});

test.each([
  ["delayed", "untilDone", "cancel"],
  ["held", "latest", "find"],
  ["held", "latest", "cancel"],
])(
  "behind a backlog on Redis, a %s job with unique %s takes two requests to %s",
  async (state, unique, call) => {
    await using app = appOn(() => redis.connect());
    const { jobs, work, own } = app;
    await app.add(state, { unique });
    await jobs.pauseQueue(work);
    for (let n = 0; n < 5; n += 1) await jobs.enqueueMany(work, Array(1_000).fill({ body: "ready" }));
    const before = own.requests;
    await jobs[call](work, "a");
    expect(own.requests - before).toBe(2);
  },
);

test("a cancel ends many running jobs, and returns while a producer keeps using their id", async () => {
  const gate = Promise.withResolvers();
  let [started, added] = [0, 0];
  const work = queue("busy").handle(() => ++started && gate.promise, { concurrency: 6 });
  const other = createJobs({ queues: [work], broker: () => redis.connect(), log() {} });
  const add = (delay) => other.enqueue(work, null, { id: "a", unique: "latest", delay });
  await other.start();
  for (let n = 1; n <= 6; n += 1) await add(0).then(() => until("it runs", () => started === n));

  // Each lookup of the cancel finds that the id was used again.
  const broker = redis.connect();
  const open = broker.queue.bind(broker);
  broker.queue = (...args) => {
    const opened = open(...args);
    const find = opened.find.bind(opened);
    opened.find = async (...query) => {
      await Bun.sleep(2);
      if (++added < 100) await add("1h");
      return find(...query);
    };
    return opened;
  };
  const jobs = createJobs({ queues: [work], broker: () => broker, log() {} });
  expect(await jobs.cancel(work, "a")).toBe("held");
  expect(added).toBeLessThan(20);
  expect(await other.counts(work)).toMatchObject({ running: 0, delayed: 1 });
  gate.resolve();
  await Promise.all([jobs.close(), other.close()]);
});
