// needs: redis, postgres
/** The job of a dead worker counts as overdue work, on each broker that knows when a lease ends. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { MemoryBroker } from "../../adapters/memory.ts";
import { createJobs, queue } from "../../runtimes/app/mod.ts";
import { startRedisOverHttp } from "../support/gateway.ts";
import { startPostgres } from "../support/postgres_server.ts";
import { passRedisTime } from "../support/redis_clock.ts";
import { Scratch, SETTINGS } from "../support/sqlite_scratch.ts";

const MINUTE = 60_000;

/** `pass` moves the broker's clock on. */
const STORES = {
  memory() {
    let now = 0;
    const broker = new MemoryBroker({ now: () => now });
    return { connect: () => broker.connect(), pass: (ms) => (now += ms), stop: () => broker.close() };
  },
  sqlite() {
    let now = Date.now();
    const scratch = new Scratch();
    const connect = () => scratch.broker(undefined, () => now);
    return { connect, pass: (ms) => (now += ms), stop: () => scratch.remove() };
  },
  async postgres() {
    const server = await startPostgres();
    return { connect: () => server.connect(), pass: (ms) => server.passMs(ms), stop: () => server.stop() };
  },
  async redis() {
    const redis = await startRedisOverHttp();
    return {
      connect: () => redis.connect(),
      pass: (ms) => passRedisTime(redis.server, ms),
      stop: () => redis.stop(),
    };
  },
};

describe.each(Object.keys(STORES))("%s", (name) => {
  let store = null;
  beforeAll(async () => {
    store = await STORES[name]();
  });
  afterAll(() => store.stop());

  /** Returns an app whose only job was claimed by a worker that never answers. */
  async function abandoned(queueName) {
    const mails = queue(queueName).handle(() => {});
    const jobs = createJobs({ queues: [mails], broker: store.connect, log() {} });
    const broker = store.connect();
    async function claim(id, leaseMs) {
      await jobs.enqueue(mails, {}, { id });
      const port = broker.queue(queueName, { ...SETTINGS, leaseMs });
      await port.open();
      await port.claim({ leaseId: id, max: 1, waitMs: 0 });
    }
    await claim("a", 30_000);
    const api = jobs.dashboard({ authorize: () => true });
    return {
      mails,
      jobs,
      claim,
      report: async () => (await (await api(new Request("http://localhost/v1/queues"))).json()).queues[0],
      [Symbol.asyncDispose]: () => Promise.all([jobs.close(), broker.close()]),
    };
  }

  test("five minutes after its lease has expired, the queue is not drained", async () => {
    await using app = await abandoned("mails");
    await store.pass(2 * MINUTE);
    expect((await app.report()).diagnosis).toBeUndefined();
    await store.pass(9 * MINUTE);
    const { sizes, activity, diagnosis } = await app.report();
    expect(sizes).toMatchObject({ ready: 0, held: 1 });
    expect(activity.undrainedMs).toBeGreaterThan(10 * MINUTE);
    expect(diagnosis).toMatchObject({
      cause: "not-drained",
      message: expect.stringMatching(/^A running job's lease has expired, not drained for 1\d min/),
    });
    expect((await app.jobs.drain({ budget: { maxWait: 0 } })).acked).toBe(1);
    expect((await app.report()).diagnosis).toBeUndefined();
  });

  test("a cancelled job is no overdue work, also beside a long job", async () => {
    await using app = await abandoned("cancelled");
    await app.jobs.cancel(app.mails, "a");
    await app.claim("long", 60 * MINUTE);
    await store.pass(11 * MINUTE);
    expect((await app.report()).diagnosis).toBeUndefined();
  });
});
