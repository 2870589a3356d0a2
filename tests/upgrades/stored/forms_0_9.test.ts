// needs: history, redis, nats
/** The states that 0.9.0 is the first release to store. Each belongs to one broker. */
import { afterAll, afterEach, describe, expect, test } from "bun:test";
import * as today from "../../../runtimes/app/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { forgetMessageIds } from "../../support/nats_state.ts";
import { passRedisTime } from "../../support/redis_clock.ts";
import { redisForFile } from "../../support/redis_fixture.ts";
import { upstashForFile } from "../../support/upstash_model.ts";
import { unpack } from "./releases.ts";

const release = unpack("32f92b50");
afterAll(() => release[Symbol.dispose]());
const old = await import(`${release.root}/runtimes/app/mod.ts`);

const HOUR_MS = 3_600_000;
const NONE = { ready: 0, delayed: 0, running: 0, failed: 0 };

/** Runs the drains of an app until its first queue has these counts, and closes the app. */
async function drainTo(version, options, counts) {
  const jobs = version.createJobs({ ...options, log() {} });
  await eventually(
    () => jobs.drain({ budget: { maxWait: 0 } }).then(() => jobs.counts(options.queues[0])),
    (found) => Bun.deepEquals(found, { ...NONE, ...counts }),
  ).finally(() => jobs.close());
}

describe("Redis after 32f92b50", () => {
  const redis = redisForFile();
  const upstash = upstashForFile(redis);
  const waitingVerdicts = () => redis.server.command("KEYS", "*verdict*");
  afterEach(() => redis.server.command("FLUSHALL"));

  const brokerOf = (root) => async () => {
    const { RedisBroker } = await import(`${root}/adapters/redis/mod.ts`);
    return new RedisBroker({ url: upstash.url, token: "model", onWarning() {} });
  };

  /** Lets the release run a job whose verdict finds a key full. Then makes room, and lets the verdict come due. */
  async function setAside(fullKey, work) {
    const options = { broker: brokerOf(release.root), queues: [work] };
    const producer = old.createJobs(options);
    await producer.enqueue(work, "body", { id: "one", key: "acme" });
    await producer.close();
    upstash.fullKey = `eddy:{work}:${fullKey}`;
    await drainTo(old, options, { running: 1 }).finally(() => (upstash.fullKey = undefined));
    expect(await waitingVerdicts()).toHaveLength(1);
    await passRedisTime(redis.server, HOUR_MS);
  }

  test.each([
    ["done", () => "sent", {}, { state: "done", result: "sent" }],
    ["delayed", (job) => job.retry({ delay: "1d" }), { delayed: 1 }, { state: "delayed", attempts: 1 }],
    ["dead", () => Promise.reject(new Error("Down")), { failed: 1 }, { state: "dead", attempts: 1 }],
  ])("a verdict that waits for room in %s is stored, and its job does not repeat", async (...row) => {
    const [fullKey, handle, counts, found] = row;
    let calls = 0;
    const settings = {
      keepDone: {},
      maxAttempts: fullKey === "dead" ? 1 : 2,
      limits: { perKey: { running: 2 } },
    };
    const workOf = (version) => version.queue("work").handle((job) => ++calls && handle(job), settings);
    await setAside(fullKey, workOf(old));

    const options = { broker: () => upstash.connect(), queues: [workOf(today)] };
    await drainTo(today, options, counts);
    const jobs = today.createJobs(options);
    expect(await jobs.find(options.queues[0], "one").finally(() => jobs.close())).toMatchObject(found);
    expect([calls, await waitingVerdicts()]).toEqual([1, []]);
  });
});

describe("NATS after 32f92b50", () => {
  const nats = natsForFile(undefined, { version: "newest" });

  test("kept ids stay taken after the server has forgotten them, and their jobs can be cancelled", async () => {
    const [name, ran, broker] = [nats.name(), [], `${nats.server.url}?keepIds=true`];
    const [oldWork, work] = [old, today].map(({ queue, PermanentError }) =>
      queue(name).handle((job) => {
        ran.push(job.id);
        if (job.id === "failed") throw new PermanentError("as planned");
        if (job.id === "retrying") job.retry({ delay: "1h" });
      }),
    );
    const entries = ["done", "failed", "retrying", "waiting", "cancelled"].map((id) => ({ body: id, id }));
    const before = old.createJobs({ broker });
    await before.enqueueMany(oldWork, entries.slice(0, 3));
    await drainTo(old, { broker, queues: [oldWork] }, { delayed: 1, failed: 1 });
    await before.enqueueMany(oldWork, entries.slice(3));
    await before.close();
    await forgetMessageIds(nats, name);

    const jobs = today.createJobs({ broker });
    expect(await jobs.enqueueMany(work, entries)).toMatchObject(
      entries.map(({ id }) => ({ id, duplicate: true })),
    );
    expect(await jobs.find(work, "waiting")).toMatchObject({ state: "ready" });
    await jobs.cancel(work, "cancelled");
    await jobs.close();
    await drainTo(today, { broker, queues: [work] }, { delayed: 1, failed: 1 });
    expect(ran.sort()).toEqual(["done", "failed", "retrying", "waiting"]);
  });

  test.each(["queue's", "own"])("a key's %s rate still counts the release's starts", async (kind) => {
    const [name, ran, broker, rate] = [nats.name(), [], nats.server.url, { jobs: 1, per: "1d" }];
    const optionsOf = ({ queue }, perKey) => ({
      broker,
      queues: [queue(name).handle(({ id }) => void ran.push(id), { limits: { perKey } })],
    });
    const perKey = kind === "own" ? { running: 9 } : { rate };
    const entries = (...ids) => ids.map((id) => ({ body: id, id, key: id[0] }));
    const before = old.createJobs({ broker });
    if (kind === "own") for (const key of "ab") await before.limitKey(old.queue(name), key, { rate });
    await before.enqueueMany(old.queue(name), entries("a1", "a2", "b1"));
    await drainTo(old, optionsOf(old, perKey), { delayed: 1 });
    await before.close();

    // Of the key b, only its last start is stored.
    const jobs = today.createJobs({ broker });
    await jobs.enqueueMany(today.queue(name), entries("b2", "c1"));
    await drainTo(today, optionsOf(today, perKey), { delayed: 2 });
    expect(ran.sort()).toEqual(["a1", "b1", "c1"]);

    for (const key of "ab") await jobs.limitKey(today.queue(name), key, undefined);
    await jobs.close();
    await drainTo(today, optionsOf(today, { running: 9 }), {});
    expect(ran.sort()).toEqual(["a1", "a2", "b1", "b2", "c1"]);
  });
});
