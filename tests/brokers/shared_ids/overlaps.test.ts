// needs: redis, postgres, nats
/** A second caller or a worker acts in the middle of a call. `tests/explore/races` searches for such cases. */
import { afterAll, describe, expect, test } from "bun:test";
import { wrapQueue } from "../../../adapters/kit/wrap_queue.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { createJobs, jobFor, PermanentError, queue } from "../../../runtimes/app/mod.ts";
import { Link } from "../../explore/races/links.ts";
import { eventually } from "../../support/eventually.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { sized } from "../../support/sized.ts";
import { until } from "../../support/until.ts";
import { STORES } from "../../support/workflow_stores.ts";

const servers = await Promise.all([startRedisOverHttp(), startNats(), startPostgres(), STORES.sqlite()]);
const [redis, nats, postgres, sqlite] = servers;
const links: Link[] = [];
afterAll(() => Promise.all([...links, ...servers].map((one) => one.stop())));

function wrapped(broker, wrap) {
  const open = broker.queue.bind(broker);
  return Object.assign(broker, { queue: (...args) => wrap(open(...args)) });
}

const onNats = (url = nats.url) => new NatsBroker({ url });
const BROKERS = {
  SQLite: () => sqlite.connect(),
  Redis: () => redis.connect(),
  Postgres: () => postgres.connect(),
  NATS: () => onNats(),
};

let names = 0;

const appOf = (work, connect, skewMs = 0) => appFor(undefined, work, connect, skewMs);

function appFor(customer, work, connect, skewMs) {
  const jobs = createJobs({
    queues: [work],
    log() {},
    broker(_, platform) {
      Object.assign(platform, { wallNow: () => Date.now() + skewMs });
      return connect();
    },
  });
  const caller = customer === undefined ? jobs : jobs.for(customer);
  const own = {
    enqueue: caller.enqueue,
    enqueueMany: caller.enqueueMany,
    cancel: caller.cancel,
    delete: caller.delete,
  };
  const calls = Object.entries(own).map(([name, call]) => [name, { value: call.bind(caller) }]);
  return Object.assign(Object.create(jobs, Object.fromEntries(calls)), {
    [Symbol.asyncDispose]: () => jobs.close(),
  });
}

/** Returns a connection on which `act` runs between the first call of this verb and its reply. */
function interrupted(connect, verb, act) {
  const acts = [act];
  const around = async (name, call) => {
    const reply = await call();
    if (name === verb) for (const one of acts.splice(0)) await one();
    return reply;
  };
  return () => wrapped(connect(), (own) => wrapQueue(own, () => ({}), around));
}

async function from(oneWayMs: number, url: string, jitterMs = 0): Promise<string> {
  const link = new Link();
  link.place = { oneWayMs, jitterMs, skewMs: 0 };
  links.push(link);
  return link.to(url);
}

const reaches = (jobs, work, state) =>
  eventually(
    () => jobs.find(work, "a"),
    (job) => job?.state === state,
  );

// A customer's cancel looks its jobs up, and deletes them by their refs.
const CALLERS = [...Object.entries(BROKERS), ["SQLite, for a customer", BROKERS.SQLite, "acme"]];

describe.each(CALLERS.map(([name, connect, customer]) => [name, connect, customer]))(
  "on %s",
  (_, connect, customer) => {
    const appOf = (work, connect, skewMs = 0) => appFor(customer, work, connect, skewMs);

    test.each([
      ["untilDone", 300],
      ["untilDone", -300],
      ["untilStarted", 300],
    ])(
      "a cancel spares the next job with unique %s, with a clock that is off by %d ms",
      async (unique, skewMs) => {
        const work = queue(`q${names++}`).handle(() => {});
        await using other = appOf(work, connect);
        const add = (body) => other.enqueue(work, body, { id: "a", delay: "1h", unique });
        await add("old");
        await Bun.sleep(2);
        await using jobs = appOf(
          work,
          interrupted(connect, customer ? "changeRefs" : "cancel", () => add("new")),
          skewMs,
        );
        expect(await jobs.cancel(work, "a")).toBe("delayed");
        expect((await jobs.find(work, "a"))?.body).toBe('"new"');
      },
    );

    test.each([0, "1h"])(
      "a cancel ends a redriven job, and a newer one with a delay of %s",
      async (delay) => {
        const work = queue(`q${names++}`, { dedupeWindow: 0 }).handle(() =>
          Promise.reject(new PermanentError("No")),
        );
        await using jobs = appOf(work, connect);
        await jobs.enqueue(work, "old", { id: "a" });
        await jobs.drain();
        await reaches(jobs, work, "dead");
        await jobs.enqueue(work, "new", { id: "a", delay });
        await jobs.redrive(work);
        expect(await jobs.cancel(work, "a")).toBe("ready");
        expect(await jobs.find(work, "a")).toBeUndefined();
      },
    );

    test("a cancel ends a debounced retry and its successor, which a lookup shows", async () => {
      const { promise: added, resolve } = Promise.withResolvers();
      const work = queue(`q${names++}`).handle(() => added.then(() => Promise.reject(new Error("Down"))), {
        backoff: () => 3_600_000,
      });
      await using jobs = appOf(work, connect);
      await jobs.start();
      await jobs.enqueue(work, "old", { id: "a", unique: "latest" });
      await reaches(jobs, work, "held");
      resolve(await jobs.enqueue(work, "new", { id: "a", unique: "latest", delay: "2h" }));
      await until("both wait", async () => (await jobs.counts(work)).delayed === 2);
      expect((await jobs.find(work, "a")).body).toBe('"new"');
      expect(await jobs.cancel(work, "a")).toBe("delayed");
      expect(await jobs.find(work, "a")).toBeUndefined();
    });

    test.each([0, 1])(
      "a cancel ends the final jobs of two groups, and %d other job with their id",
      async (others) => {
        const work = queue(`q${names++}`).handle(() => {});
        await using jobs = appOf(work, connect);
        const whenDone = jobFor(work, "final", { id: "a" });
        for (const body of [1, 2]) await jobs.enqueueMany(work, [{ body, delay: "1h" }], { whenDone });
        if (others) await jobs.enqueue(work, "other", { id: "a", delay: "1h" });
        expect(await jobs.cancel(work, "a")).toBe("delayed");
        expect(await jobs.find(work, "a")).toBeUndefined();
      },
    );

    test.each(["cancel", "delete"])("of ten simultaneous calls of %s, one reports the job", async (verb) => {
      const work = queue(`q${names++}`).handle(() => {});
      await using jobs = appOf(work, connect);
      await jobs.enqueue(work, null, { id: "a", delay: "1h" });
      const answers = await Promise.all(Array.from({ length: 10 }, () => jobs[verb](work, "a")));
      expect(answers.filter(Boolean)).toHaveLength(1);
    });

    test("a cancel that finds no run does not delete one that begins meanwhile", async () => {
      const work = queue(`q${names++}`).workflow((run) => run.sleep("rest", "1h"));
      await using other = appOf(work, connect);
      await other.start();
      const begin = () => other.enqueue(work, null, { id: "a" }).then(() => reaches(other, work, "delayed"));
      await using jobs = appOf(work, interrupted(connect, "find", begin));
      expect(await jobs.cancel(work, "a")).toBeUndefined();
      expect((await jobs.find(work, "a"))?.run.status).toBe("sleeping");
    });

    test("the last edit is saved, although it came during the backoff of the first", async () => {
      const { promise: added, resolve } = Promise.withResolvers();
      const saved = [];
      const work = queue(`q${names++}`).handle(
        ({ body }) =>
          body === "H" ? added.then(() => Promise.reject(new Error("Down"))) : void saved.push(body),
        { backoff: () => 3_600_000, limits: { perKey: { ordered: true } } },
      );
      await using jobs = appOf(work, connect);
      const edit = (text) => jobs.enqueue(work, text, { id: "a", key: "a", unique: "latest", delay: 200 });
      await jobs.start();
      await edit("H");
      await reaches(jobs, work, "held");
      resolve(await edit("Hel"));
      await until("the second is due", async () => (await jobs.counts(work)).ready === 1);
      await jobs.drain({ budget: { maxWait: 0 } });
      expect((await edit("Hello")).duplicate).toBe(false);
      await until("an edit is saved", () => saved.length > 0);
      expect(saved).toEqual(["Hello"]);
    });
  },
);

test.each([300, -300])(
  "50 ms from Redis, with a clock that is off by %d ms, a cancel loses no new job",
  async (skewMs) => {
    const work = queue(`q${names++}`).handle(() => {});
    const url = await from(25, redis.gateway.url);
    await using far = appOf(work, () => redis.connect({ url }), skewMs);
    await using near = appOf(work, BROKERS.Redis);
    for (let n = 0; n < 20; n += 1) {
      const add = () => near.enqueue(work, null, { id: `r${n}`, delay: "1h" });
      await add();
      const cancelling = far.cancel(work, `r${n}`);
      while ((await add()).duplicate);
      expect(await cancelling).toBe("delayed");
    }
    expect((await near.counts(work)).delayed).toBe(20);
  },
);

describe("on NATS, while a distant worker ends a job", () => {
  const ids = Array.from({ length: sized(8, 40) }, (_, n) => `r${n}`);

  test("a cancelled run is deleted, and its id is free", async () => {
    const work = queue(`q${names++}`).workflow((run) => run.sleep("rest", "1h"));
    const url = await from(10, nats.url);
    await using worker = appOf(work, () => onNats(url));
    await using jobs = appOf(work, onNats);
    await worker.start();
    for (const [n, id] of ids.entries()) {
      await jobs.enqueue(work, 1, { id });
      await until("it sleeps", async () => (await jobs.find(work, id)).run.status === "sleeping");
      await jobs.cancel(work, id);
      await Bun.sleep((n % 8) * 30);
      expect(await jobs.delete(work, id)).toBe(true);
      expect((await jobs.enqueue(work, 2, { id, delay: "1h" })).duplicate).toBe(false);
    }
  });

  test("a cancel takes the debounced job that waits", async () => {
    let release = null;
    const work = queue(`q${names++}`).handle(() => new Promise((resolve) => (release = resolve)));
    const url = await from(5, nats.url);
    await using worker = appOf(work, onNats);
    await using jobs = appOf(work, () => onNats(url));
    await worker.start();
    for (const [n, id] of ids.entries()) {
      release = null;
      await jobs.enqueue(work, "H", { id, unique: "latest" });
      await until("it runs", () => release !== null);
      await jobs.enqueue(work, "Hel", { id, unique: "latest", delay: "1h" });
      setTimeout(release, (n % 8) * 8);
      await jobs.cancel(work, id);
      expect((await jobs.find(work, id))?.body).not.toBe('"Hel"');
    }
  });
});

test("on NATS, a job starts that reuses a cancelled id, and is due while it is being stored", async () => {
  const started = new Set();
  const work = queue(`q${names++}`).handle(({ id }) => void started.add(id), { concurrency: 10 });
  const url = await from(5, nats.url, 30);
  await using jobs = appOf(work, () => onNats(url));
  await jobs.start();
  const reuse = async (_, n) => {
    await Bun.sleep(n * 40);
    await jobs.enqueue(work, null, { id: `r${n}`, delay: "1h" });
    await jobs.cancel(work, `r${n}`);
    await jobs.enqueue(work, null, { id: `r${n}`, delay: 10 + (n % 12) * 10 });
  };
  await Promise.all(Array.from({ length: 120 }, reuse));
  await until("all have started", () => started.size === 120);
  expect((await jobs.counts(work)).delayed).toBe(0);
});
