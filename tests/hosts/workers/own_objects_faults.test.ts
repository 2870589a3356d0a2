// needs: redis, nats, postgres
/** Queues with objects of their own: crashes, lost pokes, deploys, other setups, and the cost of a poke. */
import { describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { commandsOf } from "../../../bench/support/redis_cost.ts";
import { sharedTest } from "../../support/shared_test.ts";
import { until } from "../../support/until.ts";
import { BROKERS } from "./drains_app.ts";
import { deployObjects, jobsNamed, named } from "./own_objects_app.ts";

const QUEUES = { mails: {}, calls: { concurrency: 8, lease: "4s" } };
const objects = { calls: 4 };

describe.each(["Redis", "NATS"])("on %s", (kind) => {
  const test = sharedTest(kind, ["Redis", "NATS"]);
  test("every job runs after lost pokes and crashed objects", async () => {
    await using broker = await BROKERS[kind]();
    await using app = await deployObjects(broker, QUEUES, { objects });
    await app.call("losePokes", "calls 0");
    await app.call("enqueueMany", "calls", jobsNamed(named("held.unpoked", 6)));
    await app.saw("error.wake");
    app.release();
    // The cron stands in for the first object, with its two slots.
    expect(await app.workerd.scheduled()).toBe("ok");
    expect(app.effects.size).toBe(1 + 6);
    expect(app.service.mostOpen).toBeLessThanOrEqual(2);

    await app.call("losePokes", "calls 1");
    app.logged.length = 0;
    await app.fill("calls", jobsNamed(named("held", 12)), 2);
    await until("a poke was lost", () => app.logged.join().includes("Could not poke"));
    await app.call("losePokes");
    await until("all slots are busy", () => app.service.open.size === 8);
    await until("prefetched jobs are back", async () => (await app.call("counts", "calls")).running === 8);

    for (const name of ["calls 0", "calls 2"]) await app.call("crash", name);
    await app.finishByCrons("calls");
    await app.saw(...named("held", 12));
    expect([...app.effects.keys()].filter((name) => name.endsWith("again"))).toHaveLength(4);
  });

  test("every job runs after deploys that change the objects, and those left behind stop", async () => {
    await using broker = await BROKERS[kind]();
    const folder = mkdtempSync(join(tmpdir(), "eddy-deploys-"));
    using _ = { [Symbol.dispose]: () => rmSync(folder, { recursive: true }) };
    let left = [];
    for (const [n, options] of [{ objects }, { objects: { calls: 2 }, locationHint: "weur" }, {}].entries()) {
      await using app = await deployObjects(broker, QUEUES, options, { folder });
      await app.finishByCrons("calls");
      await until("all have run", () =>
        left.every((name) => app.effects.has(name) || app.effects.has(`${name}.again`)),
      );
      await app.rested();
      if (options.objects === undefined) break;
      await app.call("hints");
      await app.call("enqueue", "mails", { name: `held${n}.later` }, { delay: "3s" });
      await app.fill("calls", jobsNamed(named(`held${n}.`, 12)), 8);
      expect(await app.call("hints")).toEqual([options.locationHint ?? null]);
      const places = (await app.call("woken")).map((name) => name.split("@")[1]);
      expect([...new Set(places)]).toEqual([options.locationHint]);
      left = [...named(`held${n}.`, 12), `held${n}.later`];
    }
  }, 120_000);
});

test("on Postgres, the objects divide the concurrency, and the doctor asks the real ones", async () => {
  await using broker = await BROKERS.Postgres();
  await using app = await deployObjects(
    broker,
    { ...QUEUES, calls: { concurrency: 8 } },
    { objects, locationHint: "enam" },
  );
  await app.fill("calls", jobsNamed(named("held", 20)), 8);
  const { findings } = await app.post("/v1/doctor", {}, { "eddy-progress": "true" });
  expect(findings.find(({ check }) => check === "distance").message).toMatch(/takes \d+ ms/);
  await app.call("enqueue", "calls", { name: "last", followUp: { name: "mail", to: "mails" } });
  await app.finish("calls");
  await app.saw("mail");
  expect([app.service.mostOpen, app.effects.size, app.repeated()]).toEqual([8, 22, []]);
});

test("each partition has its own objects", async () => {
  await using broker = await BROKERS.NATS();
  const partitions = { a: `${broker.broker}?prefix=a`, b: `${broker.broker}?prefix=b` };
  await using app = await deployObjects(
    {},
    { calls: { concurrency: 8 } },
    { objects: { calls: 2 }, partitions },
  );
  for (const key of "ab") await app.call("enqueueManyFor", "calls", key, jobsNamed(named(`held.${key}`, 10)));
  await until("all slots are busy", () => app.service.open.size === 16);
  expect(await app.call("woken")).toEqual(["a calls 0", "a calls 1", "b calls 0", "b calls 1"]);
  // No queue is left for the shared objects.
  await app.call("losePokes", "a");
  expect(await app.workerd.scheduled()).toBe("ok");
  app.release();
  await app.saw(...named("held.a", 10), ...named("held.b", 10));
  expect([app.service.mostOpen, app.repeated()]).toEqual([16, []]);
});

test("without the binding, the cron runs the jobs, and warns once", async () => {
  await using broker = await BROKERS.Redis();
  await using app = await deployObjects(broker, QUEUES, { objects }, { objects: {} });
  await app.call("enqueue", "calls", { name: "call" });
  await app.workerd.scheduled();
  await until("it has logged", () => app.logged.join().includes("Drained"));
  expect([...app.effects.keys()]).toEqual(["call"]);
  expect(app.logged.filter((line) => line.includes("bound as EDDY_DRAINS"))).toHaveLength(1);
});

test("in a busy object, nine empty queues add at most half to a job's Redis commands", async () => {
  const commandsBeside = async (empty) => {
    await using broker = await BROKERS.Redis();
    // Regular polls depend on the time that the test takes, and not on its jobs.
    const options = { concurrency: 4, pollMs: { min: 60_000, max: 60_000 } };
    const queues = Object.fromEntries(["calls", ...empty].map((name) => [name, options]));
    await using app = await deployObjects(broker, queues, {});
    await app.fill("calls", jobsNamed(["held"]), 1);
    await app.rested();
    const before = await commandsOf(broker.redis);
    for (const [n, name] of named("job", 20).entries()) {
      await (n % 2 ? app.call("enqueue", "calls", { name }) : app.post("/v1/queues/calls/jobs", { name }));
      await app.saw(name);
    }
    return (await commandsOf(broker.redis)) - before;
  };
  expect(await commandsBeside(named("empty", 9))).toBeLessThanOrEqual(1.5 * (await commandsBeside([])));
});
