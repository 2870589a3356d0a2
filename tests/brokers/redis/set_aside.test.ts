/** Verdicts that wait for room in a key. `../full/redis.test.ts` has each kind of verdict. */
import { afterEach, describe, expect, test } from "bun:test";
import { ACK, DEAD, leaseId, take } from "../../../adapters/conformance/steps.ts";
import { MAX_SET_ASIDE } from "../../../adapters/redis/scripts/delivery/set_aside.ts";
import { createJobs, PermanentError, queue } from "../../../runtimes/app/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { passRedisTime } from "../../support/redis_clock.ts";
import { LONG, redisForFile } from "../../support/redis_fixture.ts";
import { FEATURES, newWorld, SCENARIOS } from "../../support/redis_scenarios.ts";
import { StopTally, stopAtEachWrite } from "../../support/redis_stops.ts";
import { upstashForFile } from "../../support/upstash_model.ts";
import { diagnosesOf } from "../full/cell.ts";

const redis = redisForFile();
const upstash = upstashForFile(redis);
const HOUR = 3_600_000;
const NONE = { ready: 0, delayed: 0, running: 0, failed: 0 };
afterEach(async () => {
  upstash.fullKey = undefined;
  await redis.server.command("FLUSHALL");
});

const appOf = (...queues) => createJobs({ broker: () => upstash.connect(), queues, grace: 0, log() {} });

/** Returns an app whose dead letters are full, and whose jobs with negative bodies fail. */
async function failing(bodies, options = {}, key = undefined) {
  const ran = [];
  const work = queue("work").handle(({ body }) => {
    ran.push(body);
    if (body < 0) throw new PermanentError("No such customer");
  }, options);
  const app = appOf(work);
  await app.enqueueMany(
    work,
    bodies.map((body) => ({ body, id: `job${body}`, key })),
  );
  upstash.fullKey = "eddy:{work}:dead";
  return { app, work, ran };
}

async function drainLater(app) {
  await passRedisTime(redis.server, HOUR);
  await app.drain();
}

test("however many crons meet a job that waits for room, its handler runs once", async () => {
  const { app, work, ran } = await failing([-1, 1, -2, 2], { maxAttempts: 2 });
  for (let n = 0; n < 4; n++) await drainLater(app);
  expect(await app.counts(work)).toEqual({ ...NONE, running: 2 });
  expect(await diagnosesOf(app)).toMatchObject([{ cause: "full", fix: expect.stringContaining("keepDead") }]);
  upstash.fullKey = undefined;
  await drainLater(app);
  expect(ran).toEqual([-1, 1, -2, 2]);
  expect(await app.find(work, "job-1")).toMatchObject({ state: "dead", attempts: 1 });
  expect(await redis.server.command("KEYS", "*verdict*")).toEqual([]);
  await app.enqueue(work, 3);
  expect(await diagnosesOf(app)).toEqual([]);
});

test("an ordered key waits for such a job, until it is cancelled", async () => {
  const { app, work, ran } = await failing([-1, 1], { limits: { perKey: { ordered: true } } }, "acme");
  await drainLater(app);
  await drainLater(app);
  expect(ran).toEqual([-1]);
  await app.cancel(work, "job-1");
  await drainLater(app);
  expect([ran, await app.counts(work)]).toEqual([[-1, 1], NONE]);
});

test.each([{ running: 2 }, { perKey: { running: 2 } }])(
  "retries that wait for room keep to %j",
  async (limits) => {
    let [running, most, done] = [0, 0, 0];
    const work = queue("work").handle(
      async ({ body, attempt }) => {
        most = Math.max(most, ++running);
        await Bun.sleep(20 + (body % 5) * 15);
        running -= 1;
        if (attempt === 1) throw new Error("The service is down");
        done += 1;
      },
      { concurrency: 10, limits, backoff: { base: 400, max: 400 } },
    );
    const app = appOf(work);
    await app.enqueueMany(
      work,
      Array.from({ length: 20 }, (_, body) => ({ body, key: "acme" })),
    );
    upstash.fullKey = "eddy:{work}:delayed";
    await app.start();
    await eventually(
      () => app.counts(work),
      (counts) => Bun.deepEquals(counts, NONE),
    );
    await app.close();
    expect(done).toBe(20);
    expect(most).toBeLessThanOrEqual(2);
  },
);

test("a run whose wait has no room keeps its steps, and gets its signal", async () => {
  const steps = [];
  const orders = queue("orders").workflow(async (run) => {
    for (const name of ["charge", "ship"])
      await run.step(name, () => Bun.sleep(300).then(() => steps.push(name)));
    return await run.waitFor("delivered", { timeout: "14 days" });
  });
  const app = appOf(orders);
  await app.enqueue(orders, {}, { id: "one" });
  upstash.fullKey = "eddy:{orders}:delayed";
  await app.drain();
  expect(await app.counts(orders)).toEqual({ ...NONE, running: 1 });
  await app.signal(orders, "one", "delivered", "Zoë");
  await drainLater(app);
  expect([steps, await app.result(orders, "one")]).toEqual([["charge", "ship"], "Zoë"]);
});

test.each([
  ["signal", ["charge", "ship"]],
  ["cancel", ["charge", "ship", "undo ship", "undo charge"]],
])("a run whose end has no room keeps its last step through a %s", async (verb, expected) => {
  const effects = [];
  const orders = queue("orders").workflow(
    async (run) => {
      for (const name of ["charge", "ship"])
        await run.step(name, () => effects.push(name), { undo: () => void effects.push(`undo ${name}`) });
    },
    { maxAttempts: 1 },
  );
  const app = appOf(orders);
  await app.enqueue(orders, {}, { id: "one" });
  upstash.fullKey = "eddy:{orders}:done";
  await app.drain();
  await (verb === "cancel" ? app.cancel(orders, "one") : app.signal(orders, "one", "late", 1));
  await drainLater(app);
  upstash.fullKey = undefined;
  await drainLater(app);
  expect([effects, await app.counts(orders)]).toEqual([expected, NONE]);
});

test("under a queue's limit of 1, follow-ups are stored in the order of their jobs", async () => {
  const sent = [];
  const mails = queue("mails").handle(({ body }) => void sent.push(body));
  const options = { keepDone: { for: "1 day" }, limits: { running: 1 } };
  const syncs = queue("syncs").handle((job) => job.enqueue(mails, job.body), options);
  const app = appOf(syncs);
  upstash.fullKey = "eddy:{syncs}:done";
  await app.enqueue(syncs, 1);
  // The drain gives up, because the queue waits for room.
  await app.drain({ budget: { maxTime: "2s" } }).catch(() => {});
  upstash.fullKey = undefined;
  await app.enqueue(syncs, 2);
  await app.drain();
  await drainLater(app);
  await appOf(mails).drain();
  expect(sent).toEqual([1, 2]);
});

test("under a key's limit of 1, an older result does not replace a newer one", async () => {
  const options = { keepDone: { for: "1 day" }, limits: { perKey: { running: 1 } } };
  const syncs = queue("syncs").handle(({ body }) => body, options);
  const app = appOf(syncs);
  for (const body of [1, 2]) {
    upstash.fullKey = body === 1 ? "eddy:{syncs}:done" : undefined;
    await app.enqueue(syncs, body, { id: "acme", key: "acme", unique: "latest" });
    await app.drain();
  }
  await drainLater(app);
  expect(await app.result(syncs, "acme")).toBe(2);
});

test("a move takes such a job only with its outcome", async () => {
  const { app } = await failing([-1]);
  await app.drain();
  const source = upstash.connect().queue("work", LONG);
  await source.open();
  await passRedisTime(redis.server, HOUR);
  expect(await source.moveOut(9)).toBeUndefined();
  upstash.fullKey = undefined;
  await passRedisTime(redis.server, HOUR);
  expect((await source.moveOut(9)).jobs).toMatchObject([{ id: "job-1", diedAt: expect.any(Number) }]);
});

test("with too many such jobs the queue waits, and then goes on by itself", async () => {
  const bodies = Array.from({ length: MAX_SET_ASIDE + 20 }, (_, n) => -1 - n);
  const { app, work, ran } = await failing(bodies, { lease: "3h" });
  await app.start();
  const aside = async () => (await redis.server.command("KEYS", "*verdict*")).length;
  await eventually(aside, (count) => count >= MAX_SET_ASIDE);
  await Bun.sleep(500);
  expect([await aside(), await diagnosesOf(app)]).toMatchObject([MAX_SET_ASIDE, [{ cause: "full" }]]);
  upstash.fullKey = undefined;
  await passRedisTime(redis.server, HOUR / 6);
  await app.enqueue(work, 1);
  await eventually(
    () => app.counts(work),
    (counts) => Bun.deepEquals(counts, { ...NONE, failed: bodies.length }),
  );
  await app.close();
  expect(ran).toHaveLength(bodies.length + 1);
});

SCENARIOS["setting a verdict aside"] = async ({ queue }) => {
  const settle = (await take(queue, 2)).map((delivery, at) => ({ delivery, verdict: [DEAD, ACK][at] }));
  const claim = { leaseId: leaseId(), max: 3, waitMs: 0 };
  return () => {
    upstash.fullKey = "eddy:{main}:dead";
    return queue.exchange({ settle, renew: [], claim }).finally(() => {
      upstash.fullKey = undefined;
    });
  };
};
SCENARIOS["trying it again"] = async (world) => {
  await (await SCENARIOS["setting a verdict aside"](world))();
  await world.passTime();
  return SCENARIOS.claim(world);
};

describe.each(Object.entries(FEATURES))("with %s, no stop harms", (_, features) => {
  test.each(["setting a verdict aside", "trying it again"])(
    "%s",
    (name) => stopAtEachWrite(upstash, () => newWorld(upstash, features), name, new StopTally()),
    600_000,
  );
});
