/** Tests a worker whose idle queues share their polls. Its gaps are short, and no notification reaches it. */
import { afterEach, describe, expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { every, schedules } from "../../../src/schedules/mod.ts";
import { passRedisTime } from "../../support/redis_clock.ts";
import { LONG, redisForFile } from "../../support/redis_fixture.ts";
import { until } from "../../support/until.ts";

const redis = redisForFile();
const HOUR_MS = 3_600_000;
const GAPS = { safetyPollMs: 30, pollMs: { min: 10, max: 30 } };
const q = (index) => queue(`q${index}`);
const command = (...words) => redis.server.command(...words);
const created = [];

afterEach(async () => {
  for (const jobs of created.splice(0)) await jobs.close();
  await command("ACL", "SETUSER", "default", "+@all");
  await command("CONFIG", "SET", "maxmemory-policy", "noeviction");
  await command("CONFIG", "RESETSTAT");
  await command("FLUSHALL");
});

async function opened(name) {
  const one = redis.connect().queue(name, LONG);
  await one.open();
  return one;
}

async function commandCounts() {
  const stats = String(await command("INFO", "commandstats")).matchAll(/^cmdstat_(\w+):calls=(\d+)/gm);
  const counts = [...stats].map(([, name, calls]) => [name, Number(calls)]);
  return Object.fromEntries(counts.filter(([name]) => name !== "info" && name !== "config"));
}

/** Starts a worker, and waits until surveys have replaced its claims. `other` is the app in another process. */
async function idleWorker({ length = 3, listens = true, options = {}, connect = {}, more = {} } = {}) {
  const broker = redis.connect(connect);
  const [open, survey] = [broker.queue.bind(broker), broker.survey.bind(broker)];
  if (!listens) broker.capabilities.delete("wake");
  broker.queue = (...args) =>
    new Proxy(open(...args), {
      get: (real, name) =>
        name === "watch"
          ? (_, ...rest) => real.watch(() => {}, ...rest)
          : (real[name]?.bind?.(real) ?? real[name]),
    });
  const seen = { ran: [], claims: [], surveys: 0, quietSurveys: 0, beforeSurvey() {} };
  broker.survey = async (...args) => {
    await seen.beforeSurvey();
    seen.surveys += 1;
    if (args[0].length === length) seen.quietSurveys += 1;
    return survey(...args);
  };
  const queues = Array.from({ length }, (_, at) =>
    at === 2
      ? q(at).workflow((run) => run.sleep("nap", "1h"), GAPS)
      : q(at).handle(({ body }) => void seen.ran.push(body), { ...GAPS, ...options }),
  );
  const app = { queues, log() {}, ...more };
  const jobs = createJobs({ ...app, broker: () => broker });
  const other = createJobs({ ...app, broker: () => redis.connect(connect) });
  created.push(jobs, other);
  const worker = await jobs.start();
  worker.on((event) => {
    if (event.type !== "claimed") return;
    seen.claims.push(event);
    seen.quietSurveys = 0;
  });
  const rests = () => {
    seen.quietSurveys = 0;
    return until("surveys replace all claims", () => seen.quietSurveys >= 4);
  };
  /** Runs `work` between two surveys. */
  const between = (work) =>
    new Promise((resolve) => {
      seen.beforeSurvey = () => {
        const working = work();
        seen.beforeSurvey = () => working;
        resolve(working);
        return working;
      };
    });
  const runs = (body) => until(`${body} has run`, () => seen.ran.includes(body));
  await rests();
  return { jobs, other, worker, queues, seen, rests, between, runs };
}

describe.each([true, false])("a worker that listens: %p", (listens) => {
  test("polls ten queues with three commands, whatever features they use", async () => {
    const { other, queues, rests, between } = await idleWorker({
      listens,
      length: 10,
      options: { keepDead: { for: "1d" }, limits: { running: 2, rate: { jobs: 2, per: "1s" } } },
      more: { schedules: schedules(every("rare", "300d", q(0), {})) },
    });
    await other.enqueue(q(1), "later", { delay: "60d" });
    await other.enqueue(queues[2], {});
    await (await opened("q3")).pause();
    await rests();
    await between(() => command("CONFIG", "RESETSTAT"));
    expect(await between(commandCounts)).toEqual({ evalsha: 1, mget: 1, exists: 1 });
  });

  test("finds a job without its notification, and claims from no other queue", async () => {
    const { other, seen, rests, runs } = await idleWorker({ listens });
    seen.claims.length = 0;
    await other.enqueue(q(1), "lost");
    await runs("lost");
    await rests();
    expect(new Set(seen.claims.map((claim) => claim.queue))).toEqual(new Set(["q1"]));
  });

  test("finds the job of a crashed worker", async () => {
    const { other, seen, between, runs } = await idleWorker({ listens });
    const crashed = await opened("q1");
    await between(async () => {
      await other.enqueue(q(1), "orphan");
      await crashed.claim({ leaseId: "crashed", max: 1, waitMs: 0 });
    });
    await until("it knows when the lease ends", () => seen.claims.at(-1)?.nextDueMs > 0);
    expect(seen.ran).toEqual([]);
    await passRedisTime(redis.server, LONG.leaseMs);
    await runs("orphan");
  });

  test("learns when a job is due, and finds it", async () => {
    const { other, seen, rests, runs } = await idleWorker({ listens });
    await other.enqueue(q(1), "due", { delay: "1h" });
    await rests();
    expect(seen.claims.at(-1).nextDueMs).toBeWithin(HOUR_MS / 2, HOUR_MS + 2);
    await passRedisTime(redis.server, HOUR_MS);
    await runs("due");
  });

  test("finds a new schedule", async () => {
    const { other, runs } = await idleWorker({ listens, more: { schedules: schedules() } });
    await other.schedules.set(every("new", "1s", q(1), "tick"));
    await runs("tick");
  });

  test("finds a job in another program's list", async () => {
    const { runs } = await idleWorker({ listens, connect: { sources: { q1: { list: "foreign" } } } });
    await command("RPUSH", "foreign", '"foreign"');
    await runs("foreign");
  });

  test("notices a flush", async () => {
    const { worker } = await idleWorker({ listens });
    await command("FLUSHALL");
    await expect(worker.done).rejects.toThrow("jobs may be lost");
  });

  test("notices a policy that evicts", async () => {
    const { worker } = await idleWorker({ listens, connect: { verifyEveryMs: 100 } });
    await command("CONFIG", "SET", "maxmemory-policy", "allkeys-lru");
    await expect(worker.done).rejects.toThrow("maxmemory-policy is allkeys-lru");
  });
});

test("evicted keys are noticed although the policy is safe again", async () => {
  const { worker, between } = await idleWorker({ connect: { verifyEveryMs: 100 } });
  await between(async () => {
    await command("SET", "cache", "x".repeat(4_000_000), "EX", "50");
    const used = Number(/used_memory:(\d+)/.exec(await command("INFO", "memory"))[1]);
    await command("CONFIG", "SET", "maxmemory-policy", "volatile-ttl", "maxmemory", String(used - 1_000_000));
    await until("a key is evicted", async () => /evicted_keys:[1-9]/.test(await command("INFO", "stats")));
    await command("CONFIG", "SET", "maxmemory-policy", "noeviction", "maxmemory", "0");
  });
  await expect(worker.done).rejects.toThrow("Redis evicted");
});

test("a flush is noticed although another worker has set the queues up again", async () => {
  const { worker, between } = await idleWorker();
  await between(() => command("FLUSHALL").then(() => idleWorker()));
  await expect(worker.done).rejects.toThrow("jobs may be lost");
});

test("a worker does not hide from drains that a flush has taken their schedules", async () => {
  const more = { schedules: schedules(every("rare", "300d", q(0), {})) };
  const { worker, other, between } = await idleWorker({ more });
  await between(() => command("FLUSHALL").then(() => opened("q0")));
  await expect(worker.done).rejects.toThrow("jobs may be lost");
  await other.drain();
  expect(await command("ZCARD", "eddy:{q0}:records:due")).toBe(1);
});

test("a paused queue with a job polls by itself, and runs it after a resume", async () => {
  const { other, seen, rests, runs } = await idleWorker();
  const paused = await opened("q1");
  await paused.pause();
  await other.enqueue(q(1), "held");
  seen.claims.length = 0;
  await until("it has polled", () => seen.claims.length >= 10);
  expect(seen.ran).toEqual([]);
  await paused.resume();
  await runs("held");
  await rests();
});

test("a job runs once its rate allows it", async () => {
  const { other, seen, runs } = await idleWorker({ options: { limits: { rate: { jobs: 1, per: "1h" } } } });
  await other.enqueueMany(q(1), [{ body: "first" }, { body: "second" }]);
  await runs("first");
  await until("it waits for the rate", () => seen.claims.at(-1).nextDueMs > HOUR_MS / 2);
  await passRedisTime(redis.server, 2 * HOUR_MS);
  await runs("second");
});

test("an idle worker deletes old dead letters", async () => {
  const { other, seen } = await idleWorker({ options: { maxAttempts: 1, keepDead: { for: "1s" } } });
  Object.freeze(seen.ran);
  const { id } = await other.enqueue(q(1), "fails");
  await until("the dead letter is gone", async () => !(await other.find(q(1), id)));
  expect(seen.ran).toEqual([]);
});

test("a user who may not survey gets all jobs, and few refused surveys", async () => {
  const { other, seen, rests, runs } = await idleWorker();
  await command("ACL", "SETUSER", "default", "-mget", "-info");
  seen.claims.length = seen.surveys = 0;
  await other.enqueue(q(1), "denied");
  await runs("denied");
  await until("it has polled", () => seen.claims.length >= 90);
  expect(seen.surveys).toBeLessThan(seen.claims.length / 4);
  await command("ACL", "SETUSER", "default", "+mget");
  await rests();
});

test("a survey without a reply hides no job", async () => {
  const { other, seen, runs } = await idleWorker();
  const reply = Promise.withResolvers();
  seen.beforeSurvey = () => reply.promise;
  await other.enqueue(q(1), "unsurveyed");
  await runs("unsurveyed");
  reply.resolve();
});

test("a worker goes on sharing after Redis has forgotten its scripts, reports idle queues and is healthy", async () => {
  const { jobs, worker, rests } = await idleWorker();
  const idle = new Set();
  worker.on((event) => event.type === "idle" && idle.add(event.queue));
  await command("SCRIPT", "FLUSH");
  await rests();
  expect(idle.size).toBe(3);
  const route = jobs.dashboard({ authorize: () => true });
  expect((await route(new Request("http://localhost/health"))).status).toBe(200);
});
