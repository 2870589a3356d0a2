// needs: redis, nats
/** A drain of three busy queues meets errors on the way to a real broker. Each job has only one attempt. */
import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { BrokerError } from "../../../src/errors.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { HttpProxy, PASS, passing } from "../../support/http_proxy.ts";
import { startNats } from "../../support/nats_server.ts";
import { shareOf } from "../../support/share.ts";
import { sized } from "../../support/sized.ts";
import { TcpLink } from "../../support/tcp_link.ts";
import { until } from "../../support/until.ts";

setDefaultTimeout(240_000);

const MAX_REQUESTS = 50;
/** Three such queues need more requests than a drain has. */
const BACKLOG = 50;
const OUTAGE_MS = 3_000;
const UNAVAILABLE = { kind: "own", answer: () => new Response("Service Unavailable", { status: 503 }) };

const [redis, nats] = await Promise.all([startRedisOverHttp(), startNats()]);
afterAll(() => Promise.all([redis.stop(), nats.stop()]));

/** Each returns a way to its broker that a test can break, and a direct one. */
const LINKS = {
  async Redis() {
    const proxy = await HttpProxy.start(redis.gateway.url);
    return {
      proxy,
      broker: () => redis.connect({ url: proxy.url }),
      direct: () => redis.connect(),
      cut: () => (proxy.script = () => UNAVAILABLE),
      restore: () => (proxy.script = passing),
      stop: () => proxy.stop(),
    };
  },
  async NATS() {
    const link = await TcpLink.start(() => nats.webSocketPort);
    return {
      broker: `ws://127.0.0.1:${link.port}`,
      direct: nats.url,
      tcp: link,
      // NATS cannot repeat a claim, so a cut during a delivery costs an attempt. Another test covers that.
      async letJobsArrive() {
        link.dropRequests();
        await Bun.sleep(1_000);
      },
      cut: () => link.cut(),
      restore: () => link.mend(),
      stop: () => link.stop(),
    };
  },
};

let apps = 0;

/** @param work runs in each handler of the tested drain, with the job and the number of its start. */
async function busyApp(brokerName, work = () => {}) {
  const link = await LINKS[brokerName]();
  apps += 1;
  const queues = ["a", "b", "c"].map((name) => queue(`${name}${apps}`));
  const starts = [];
  const problems = [];
  const record = ({ queue, body, attempt }) => {
    if (attempt > 1) problems.push("a job lost an attempt");
    return starts.push(`${queue} ${body}`);
  };
  const appOn = (broker, handler, options) =>
    createJobs({
      broker,
      queues: queues.map((one) => one.handle(handler, options)),
      log: () => {},
    });
  const tested = appOn(link.broker, (job) => work(job, record(job)), { maxAttempts: 1 });
  const direct = appOn(link.direct, record, { prefetch: BACKLOG });
  for (const one of queues)
    await direct.enqueueMany(
      one,
      Array.from({ length: BACKLOG }, (_, body) => ({ body })),
    );

  return {
    link,
    drain: (budget) => tested.drain({ budget }),
    /** Drains through the link, and then runs the rest directly. Returns what went wrong. */
    async problemsOfDrain(budget) {
      try {
        const { stopped, acked, requests } = await tested.drain({ budget });
        if (stopped !== "requests" && stopped !== "empty") problems.push(`stopped by ${stopped}`);
        if (acked === 0) problems.push("ran no job");
        if (requests > budget.maxRequests) problems.push(`made ${requests} requests`);
      } catch (error) {
        problems.push(`threw ${error}`);
      }
      await direct.drain({ budget: { maxWait: 0 } });
      // A job that is left running loses its attempt when its lease expires.
      for (const one of queues) {
        const { running, failed } = await direct.counts(one);
        if (running + failed > 0) problems.push(`left ${running} running and ${failed} failed`);
      }
      const { size } = new Set(starts);
      if (size !== 3 * BACKLOG || starts.length !== size)
        problems.push(`${size} jobs had ${starts.length} starts`);
      return problems;
    },
    async [Symbol.asyncDispose]() {
      await Promise.all([tested.close(), direct.close()]);
      await link.stop();
    },
  };
}

test.each([
  ["503", UNAVAILABLE, 0],
  ["lost reply", { kind: "loseReply" }, 1],
])("on Redis, one %s at any request of a drain does no harm", async (_, fault, share) => {
  const all = Array.from({ length: MAX_REQUESTS }, (_, index) => index + 1);
  const positions = shareOf(all, share, 2).values();
  const problems = [];
  let struck = 0;
  const tryPositions = async () => {
    for (const position of positions) {
      await using app = await busyApp("Redis");
      const { proxy } = app.link;
      proxy.script = (n) => (n === position ? fault : PASS);
      for (const problem of await app.problemsOfDrain({ maxRequests: MAX_REQUESTS }))
        problems.push(`request ${position}: ${problem}`);
      if (proxy.requests > MAX_REQUESTS)
        problems.push(`request ${position}: sent ${proxy.requests} requests`);
      if (proxy.requests >= position) struck += 1;
    }
  };
  await Promise.all(Array.from({ length: 4 }, tryPositions));
  expect(problems).toEqual([]);
  // A drain need not use its reserve of two requests for each queue.
  expect(struck).toBeGreaterThanOrEqual((MAX_REQUESTS - 6) / sized(2, 1));
});

async function shortOutage({ cut, restore }) {
  cut();
  await Bun.sleep(OUTAGE_MS);
  restore();
}

test("on NATS, a job that a breaking connection drops loses an attempt, and then runs once", async () => {
  const link = await LINKS.NATS();
  const attempts = [];
  const work = queue("dropped").handle((job) => void attempts.push(job.attempt), { lease: "10s" });
  const jobs = createJobs({ broker: link.broker, queues: [work], log: () => {} });
  try {
    await jobs.enqueue(work, "on its way");
    link.tcp.onReply = (bytes) => {
      if (!bytes.includes("on its way")) return;
      link.tcp.onReply = () => {};
      link.cut();
      link.restore();
    };
    await until("the job has run", async () => (await jobs.drain()).acked > 0);
    expect(attempts).toEqual([2]);
    expect(await jobs.counts(work)).toMatchObject({ ready: 0, running: 0, failed: 0 });
  } finally {
    await jobs.close();
    await link.stop();
  }
});

describe.concurrent.each([
  ["Redis", {}],
  ["Redis", { maxRequests: MAX_REQUESTS }],
  ["NATS", {}],
  ["NATS", { maxRequests: MAX_REQUESTS }],
])("a drain on %s with the budget %j", (brokerName, budget) => {
  test("outlasts an outage of three seconds while it opens its queues", async () => {
    await using app = await busyApp(brokerName);
    const [, problems] = await Promise.all([shortOutage(app.link), app.problemsOfDrain(budget)]);
    expect(problems).toEqual([]);
  });

  test("outlasts an outage of three seconds while a job runs", async () => {
    let hadOutage = false;
    await using app = await busyApp(brokerName, async (_, start) => {
      if (start !== 10) return;
      await app.link.letJobsArrive?.();
      await shortOutage(app.link);
      hadOutage = true;
      await Bun.sleep(1_000);
    });
    expect(await app.problemsOfDrain(budget)).toEqual([]);
    expect(hadOutage).toBe(true);
  });

  test("throws if the broker is away from the start", async () => {
    await using app = await busyApp(brokerName);
    app.link.cut();
    expect(await app.drain(budget).catch((error) => error)).toBeInstanceOf(BrokerError);
  });

  test("throws if the broker stays away, but lets its handler finish", async () => {
    let handler = "not started";
    await using app = await busyApp(brokerName, async ({ signal }, start) => {
      if (start !== 10) return;
      app.link.cut();
      handler = "running";
      // Half of the default lease.
      await Bun.sleep(15_000);
      handler = signal.aborted ? "aborted" : "finished";
    });
    expect(await app.drain(budget).catch((error) => error)).toBeInstanceOf(BrokerError);
    expect(handler).toBe("finished");
  });
});
