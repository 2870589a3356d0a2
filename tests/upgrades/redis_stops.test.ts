// needs: history, redis
/** Stopped scripts beside the previous release, and the repair of what those of 0.6.0 and 0.7.0 left. */
import { afterAll, expect, test } from "bun:test";
import { join } from "node:path";
import { ACK, drain, ids, job, leaseId, ofKey, put, settle, take } from "../../adapters/conformance/steps.ts";
import type * as Adapter from "../../adapters/redis/mod.ts";
import { createJobs, queue } from "../../runtimes/app/mod.ts";
import type { BrokerQueue, QueueRules } from "../../src/broker.ts";
import { passRedisTime } from "../support/redis_clock.ts";
import { redisForFile } from "../support/redis_fixture.ts";
import { FEATURES, newWorld, runSome, SCENARIOS, SETTINGS } from "../support/redis_scenarios.ts";
import { StopTally, stopAtEachWrite } from "../support/redis_stops.ts";
import { sized } from "../support/sized.ts";
import { upstashForFile } from "../support/upstash_model.ts";
import { PREVIOUS_RELEASE, unpack } from "./stored/releases.ts";

const redis = redisForFile();
const upstash = upstashForFile(redis);
const folders = new DisposableStack();
const adapterOf = (commit: string): Promise<typeof Adapter> =>
  import(join(folders.use(unpack(commit)).root, "adapters/redis/mod.ts"));
const previous = await adapterOf(PREVIOUS_RELEASE);
const withoutUndoLogs = await adapterOf("23faddf0");
const logging = await adapterOf("99d39dbd");
const tally = new StopTally();
afterAll(() => {
  folders.dispose();
  console.log(String(tally));
});

function queueOf({ RedisBroker }: typeof Adapter, name: string, rules?: QueueRules): BrokerQueue {
  return new RedisBroker({ url: upstash.url, token: "old", onWarning() {} }).queue(name, {
    ...SETTINGS,
    rules,
  });
}

async function opened(queue: BrokerQueue): Promise<BrokerQueue> {
  await queue.open();
  return queue;
}

/** The previous release fails at an undo log of today's, and a worker tries again after such an error. */
function waitsForCleanUp(error: Error): never[] {
  expect(error.name).toBe("BrokerError");
  return [];
}

const NAMES = sized(
  ["enqueue ready jobs with ids", "claim due jobs and those of an expired lease", "retry"],
  Object.keys(SCENARIOS).filter((name) =>
    /^(enqueue(?! ids| a child)|claim|ack|retry|release|dead|abandon|redrive|complete)/.test(name),
  ),
);

for (const title of ["runs in the queue", "runs in the queue, keys and ids"]) {
  test.each(NAMES)(
    `with ${title}, a released worker comes first after a stop: %s`,
    (name) =>
      stopAtEachWrite(
        upstash,
        () => newWorld(upstash, FEATURES[title]!),
        name,
        tally,
        async (world) => {
          return await opened(queueOf(previous, "main"))
            .then((old) => runSome(world, old, false))
            .catch(waitsForCleanUp);
        },
      ),
    600_000,
  );
}

test.each(
  NAMES.flatMap((name) => [
    ["0.7.0", name, logging],
    ["the previous release", name, previous],
  ]),
)(
  "today's code follows the undo log of %s: %s",
  (_, name, { RedisBroker }) => {
    let options = {};
    const connect = (given = {}) => {
      options = given;
      return new RedisBroker({ url: upstash.url, token: "old", onWarning() {}, ...given });
    };
    const old = { connect, send: upstash.send.bind(upstash) };
    const create = () => newWorld(old, FEATURES["runs in the queue, keys and ids"]!);
    return stopAtEachWrite(upstash, create, name, tally, async (world) => {
      const broker = upstash.connect(options);
      const [main, other] = [broker.queue("main", SETTINGS), broker.queue("other", SETTINGS)];
      await Promise.all([main.open(), other.open()]);
      Object.assign(world, { broker, queue: main, other });
      return [];
    });
  },
  600_000,
);

test("a released worker comes first after a stop in a large fan-out", async () => {
  const jobs = Array.from({ length: 301 }, (_, n) => job(`j${n}`, { dedupe: true }));
  const enqueue = jobs.map((one) => ({ queue: "other", job: one, dedupeWindowMs: 0 }));
  for (let [nth, isStopped] = [1, true]; isStopped; nth += sized(7, 1)) {
    await upstash.send("FLUSHALL");
    const [oldMain, oldOther] = [queueOf(previous, "main"), queueOf(previous, "other")];
    const token = `dies${nth}`;
    const [main, again] = [token, "lives"].map((one) =>
      upstash.connect({ token: one }).queue("main", SETTINGS),
    );
    await Promise.all([main.open(), again.open(), oldMain.open(), oldOther.open()]);
    await put(main, "fan");
    const held = await take(main);
    isStopped = false;
    upstash.onStop = () => {
      isStopped = true;
      upstash.cutOff(token);
    };
    upstash.refuse({ kind: "stop", nth });
    await settle(main, held, { kind: "ack", enqueue }).catch(() => {});
    upstash.refuse(undefined);
    const ran = [];
    for (const old of [oldOther, oldMain]) ran.push(...(await drain(old).catch(waitsForCleanUp)));
    await settle(again, held, { kind: "ack", enqueue });
    // Any of today's scripts cleans up.
    await upstash.connect().queue("other", SETTINGS).open();
    expect(ids([...ran, ...(await drain(oldOther))]), `write ${nth}`).toEqual(ids(jobs));
  }
}, 600_000);

test("workers of both releases take turns on an ordered key, in a queue with undo logs", async () => {
  const old = await opened(queueOf(previous, "turns", { perKey: { ordered: true } }));
  const current = upstash.connect().queue("turns", SETTINGS);
  await current.open();
  await upstash.send("HSET", "eddy:{turns}:queue", "runs", "1");
  const jobs = ofKey("k", 12);
  const by = (turn: number) => (turn % 2 ? old : current);
  for (const [at, one] of jobs.entries()) await put(by(at >> 2), { ...one, dedupe: true });
  for (const [at, { id }] of jobs.entries()) {
    const held = await take(by(at));
    expect(ids(held)).toEqual([id]);
    await settle(by(at >> 1), held, ACK);
  }
  expect(await redis.server.command("KEYS", "eddy:{turns}:[iw]*")).toEqual([]);
});

/** Calls `check` after each stop of the work of 0.6.0. Returns how often it found damage. */
async function afterOldStops(
  prepare: (old: BrokerQueue) => Promise<() => Promise<unknown>>,
  check: () => Promise<boolean>,
): Promise<number> {
  for (let [nth, damaged] = [1, 0]; ; nth++) {
    await upstash.send("FLUSHALL");
    const work = await prepare(await opened(queueOf(withoutUndoLogs, "q", { perKey: { ordered: true } })));
    upstash.refuse({ kind: "stop", nth });
    const [{ status }] = await Promise.allSettled([work()]);
    upstash.refuse(undefined);
    if (status === "fulfilled") return damaged;
    if (await check()) damaged += 1;
  }
}

test.each([{}, { unique: "untilStarted" }] as const)(
  "cancel frees an id that 0.6.0 left without a job: %j",
  async (more) => {
    const q = queue<string>("q");
    const damaged = await afterOldStops(
      async (old) => () => old.enqueue(leaseId(), [job("a", { dedupe: true, ...more })]),
      async () => {
        const jobs = createJobs({ broker: () => upstash.connect() });
        const enqueue = () => jobs.enqueue(q, "a", { id: "a", ...more });
        const isLost = (await enqueue()).duplicate && (await jobs.counts(q)).ready === 0;
        await jobs.cancel(q, "a");
        expect((await enqueue()).duplicate).toBe(false);
        await jobs.close();
        return isLost;
      },
    );
    expect(damaged).toBeGreaterThan(0);
  },
  120_000,
);

test("deleting the field counted frees a key that 0.6.0 left stuck", async () => {
  const ran = new Set<string>();
  const damaged = await afterOldStops(
    async (old) => {
      ran.clear();
      await put(old, ...ofKey("k", 3));
      return async () => {
        const held = await take(old);
        ran.add("k1");
        await settle(old, held, ACK);
      };
    },
    async () => {
      const current = upstash.connect().queue("q", SETTINGS);
      await current.open();
      await passRedisTime(redis.server, 3_600_000);
      for (const id of ids(await drain(current))) ran.add(id);
      const isStuck = !ran.has("k3");
      await upstash.send("HDEL", "eddy:{q}:queue", "counted");
      for (const id of ids(await drain(current))) ran.add(id);
      expect([...ran]).toEqual(["k1", "k2", "k3"]);
      expect(await current.sizes?.()).toMatchObject({ ready: 0, held: 0 });
      return isStuck;
    },
  );
  expect(damaged).toBeGreaterThan(0);
}, 120_000);
