// needs: redis, nats
/** What the object of `EDDY_DRAINS` costs, and what it does when something goes wrong. */
import { describe, expect, test } from "bun:test";
import { commandsOf } from "../../../bench/support/redis_cost.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { TOLERATED_OUTAGE_MS } from "../../../src/loop/outage.ts";
import { startNats } from "../../support/nats_server.ts";
import { sharedTest } from "../../support/shared_test.ts";
import { sized } from "../../support/sized.ts";
import { until } from "../../support/until.ts";
import { BROKERS, deploy, TOKEN } from "./drains_app.ts";

const ONE_QUEUE = { ONE_QUEUE: "1" };
const post = (app, path, body, headers) =>
  app.workerd.json(path, {
    method: "POST",
    headers: { authorization: `Bearer ${TOKEN}`, "content-type": "application/json", ...headers },
    body: JSON.stringify(body),
  });
const doctor = (app) => post(app, "/v1/doctor", {}, { "eddy-progress": "true" });
const emptied = (app) =>
  until("all jobs have ended", () =>
    app.call("counts", "mails").then(({ ready, running }) => ready + running === 0),
  );

async function run(app, name, more) {
  await app.call("enqueue", "mails", { name, ...more });
  await app.saw(name);
}

async function enqueueOutside({ broker }, name) {
  const jobs = createJobs({ broker });
  await jobs.enqueue(queue("mails"), { name });
  await jobs.close();
}

describe.each(["Redis", "NATS"])("on %s", (kind) => {
  const test = sharedTest(kind, ["Redis", "NATS"]);
  test("a lone job takes one request to the object, and writes no row", async () => {
    await using broker = await BROKERS[kind]();
    await using app = await deploy(broker, { vars: ONE_QUEUE });
    const events = [];
    for (const [index, name] of ["a", "b", "c"].entries()) {
      await run(app, name);
      await emptied(app);
      // Pokes keep a gap, so the previous job's drain can run this one before its poke is sent.
      await until("the poke has arrived", async () => {
        for (const { kind } of await app.workerd.records()) if (kind !== "fetch") events.push(kind);
        return events.length > index;
      });
    }
    expect(events).toEqual(Array(3).fill("eddyPoke"));
    expect(await app.call("rows")).toBe(0);
  });

  test("no enqueue that races a drain's end is left behind", async () => {
    await using broker = await BROKERS[kind]();
    await using app = await deploy(broker);
    const pairs = sized(60, 1_000);
    for (let n = 0; n < pairs; n++) {
      const end = app.hold(`first${n}`);
      await run(app, `first${n}`);
      // Pokes keep a gap. After it, the second one moves across the end of the first job's drain.
      await Bun.sleep(100);
      setTimeout(end, 20);
      await Bun.sleep(n % 60);
      await app.call("enqueue", n % 7 < 3 ? "mails" : "others", { name: `second${n}` });
      await app.saw(`second${n}`);
    }
    expect([app.effects.size, app.repeated()]).toEqual([2 * pairs, []]);
  }, 900_000);

  test("a cron makes up for lost pokes, an outside producer, a kill and an outage", async () => {
    await using broker = await BROKERS[kind]();
    await using app = await deploy(broker, { vars: { ...ONE_QUEUE, HANDLER: '{"lease":"5s"}' } });
    const cron = async () => expect(await app.workerd.scheduled()).toBe("ok");

    await app.call("losePokes", null, true);
    await app.call("enqueue", "mails", { name: "unpoked" });
    await app.saw("error.wake");
    expect(app.effects.has("unpoked")).toBe(false);
    // Its own poke fails too, so it drains by itself.
    await cron();
    expect(app.effects.has("unpoked")).toBe(true);
    await app.call("losePokes", null, false);

    await enqueueOutside(broker, "outside");
    await cron();
    await app.saw("outside");
    await emptied(app);

    const end = app.hold("killed");
    await run(app, "killed");
    await app.workerd.kill();
    end();
    await app.workerd.restart();
    // NATS does not say when a lease ends, so the cron has to come after that.
    await until("it ran again", () => cron().then(() => app.effects.get("killed") === 2));
    await emptied(app);

    await app.call("enqueue", "mails", { name: "away" }, { delay: "5s" });
    await (broker.server.shutDown?.() ?? broker.server.kill());
    await cron();
    await app.saw("error.store");
    await broker.server.restart();
    await app.saw("away");
    expect(app.repeated()).toEqual([["killed", 2]]);
  }, 180_000);

  test("requests that Eddy cannot see are not refused, once they are declared", async () => {
    await using broker = await BROKERS[kind]();
    await using app = await deploy(broker, {
      vars: { ...ONE_QUEUE, APP: '{"budget":{"requestsPerJob":12,"maxJobs":5}}' },
    });
    const names = Array.from({ length: 30 }, (_, n) => `job${n}`);
    await app.call(
      "enqueueMany",
      "mails",
      names.map((name) => ({ body: { name, hidden: 12 } })),
    );
    await app.saw(...names);
    const records = await app.workerd.records();
    expect([app.repeated(), records.filter(({ refused }) => refused > 0)]).toEqual([[], []]);
    expect(records.length).toBeLessThan(3 * names.length);
  });

  test("after an outage, jobs start again beside a long one", async () => {
    await using broker = await BROKERS[kind]();
    await using app = await deploy(broker, { vars: { HANDLER: '{"lease":"5m"}' } });
    await run(app, "first").then(() => emptied(app));
    const end = app.hold("long");
    await run(app, "long");
    await (broker.server.shutDown?.() ?? broker.server.kill());
    await app.workerd.scheduled();
    // A cron's drain gives up by then.
    await Promise.all([
      Bun.sleep(TOLERATED_OUTAGE_MS * 2),
      until("it has failed often", () => app.effects.get("error.store") > 6),
    ]);
    await broker.server.restart();
    await run(app, "after", { next: { name: "other" } });
    await app.saw("other");
    end();
    expect(app.repeated()).toEqual([]);
  }, 180_000);

  test("a job whose unseen requests never fit fails, and harms no other", async () => {
    await using broker = await BROKERS[kind]();
    await using app = await deploy(broker, { vars: { HANDLER: '{"maxAttempts":1}' } });
    const end = app.hold("long");
    await run(app, "long");
    await app.call("enqueue", "others", { name: "huge", hidden: 1_000 });
    await until("it has failed", async () => (await app.call("counts", "others")).failed === 1);
    await run(app, "after");
    end();
    await emptied(app);
    expect(app.repeated().filter(([name]) => !name.startsWith("huge"))).toEqual([]);
    expect(await app.call("counts", "mails")).toMatchObject({ failed: 0 });
  });

  test("a request that only reads starts the declared schedules", async () => {
    await using broker = await BROKERS[kind]();
    await using app = await deploy(broker, { vars: { TICKS: "1" } });
    expect((await app.workerd.fetch("/health")).status).toBe(200);
    await app.saw("tick");
  });

  test("more queues than an event has requests are all opened, and the object then rests", async () => {
    await using broker = await BROKERS[kind]();
    await using app = await deploy(broker, { vars: { MORE_QUEUES: "60" } });
    await run(app, "a", { fetches: 3, next: { name: "b" } });
    await app.saw("b");
    expect([...app.effects.values()]).toEqual([1, 1, 1, 1]);
    await until("its alarms have ended", async () => {
      await Bun.sleep(3_000);
      return (await app.workerd.records()).length === 0;
    });
  });

  test("the doctor times a job, and tries whether an event renews the requests", async () => {
    await using broker = await BROKERS[kind]();
    await using app = await deploy(broker);
    const statuses = async () =>
      Object.fromEntries((await doctor(app)).findings.map(({ check, status }) => [check, status]));
    expect(await statuses()).toMatchObject({ start: "ok", requests: "ok", distance: "ok", "clean-up": "ok" });
    await app.workerd.setRules({ renews: false });
    expect(await statuses()).toMatchObject({ start: "ok", requests: "failed" });
    await app.workerd.setRules({ requests: null });
    expect(await statuses()).toMatchObject({ start: "ok", requests: "skipped" });
  });

  test("a cron starts other programs' jobs beside a long one", async () => {
    await using broker = await BROKERS[kind]();
    await using app = await deploy(broker, { vars: ONE_QUEUE });
    const end = app.hold("long");
    await run(app, "long");
    for (let n = 0; n < 60; n++) await run(app, `quick${n}`);
    await enqueueOutside(broker, "outside");
    expect(await app.workerd.scheduled()).toBe("ok");
    await app.saw("outside");
    end();
    expect(app.repeated()).toEqual([]);
  });
});

test("an idle cron takes the three Redis commands of a plain one", async () => {
  await using broker = await BROKERS.Redis();
  await using plain = await deploy(broker, { objects: {} });
  await using app = await deploy(broker);
  await plain.workerd.scheduled();
  const before = await commandsOf(broker.redis);
  for (const [index, { workerd }] of [plain, app].entries()) {
    await workerd.scheduled();
    await until("it has asked", async () => (await commandsOf(broker.redis)) > before + 3 * index);
  }
  expect(await app.call("rows")).toBe(0);
  expect((await commandsOf(broker.redis)) - before).toBe(2 * 3);
});

test("each partition has its object, which calls, routes, handlers and crons poke", async () => {
  await using broker = await BROKERS.NATS();
  const [a, b] = ["a", "b"].map((name) => `${broker.broker}?prefix=${name}`);
  const objects = { EDDY_QUEUE: "EddyQueue", EDDY_DRAINS: "EddyQueue" };
  await using app = await deploy(
    {},
    { vars: { PARTITIONS: JSON.stringify({ a, b, c: "objects:c" }) }, objects },
  );
  // Deeper than calls between objects may nest.
  let chain = { name: "link0" };
  for (let n = 1; n < 24; n++) chain = { name: `link${n}`, next: chain, key: "abc"[n % 3] };
  await app.call("enqueueFor", "mails", "a", chain);
  await app.saw("link0");
  await post(app, "/partitions/b/v1/queues/mails/jobs", { name: "route" });
  await app.saw("route");
  await Promise.all([enqueueOutside({ broker: a }, "a"), enqueueOutside({ broker: b }, "b")]);
  expect(await app.workerd.scheduled()).toBe("ok");
  await app.saw("a", "b");
  expect([app.effects.size, app.repeated()]).toEqual([27, []]);
});

test("the doctor fails if the binding names another class", async () => {
  await using broker = await BROKERS.Redis();
  await using app = await deploy(broker, { objects: { EDDY_DRAINS: "Other" } });
  const { findings } = await doctor(app);
  expect(findings[0]).toMatchObject({
    check: "start",
    status: "failed",
    fix: expect.stringContaining("QueueObject"),
  });
});

test("the doctor says that EDDY_QUEUE runs no jobs of another broker", async () => {
  await using broker = await BROKERS.Redis();
  await using app = await deploy(broker, { objects: { EDDY_QUEUE: "EddyQueue" } });
  const { findings } = await doctor(app);
  expect(findings[0]).toMatchObject({ check: "start", fix: expect.stringContaining("EDDY_DRAINS") });
});

test("a drain that NATS refuses reaches onError", async () => {
  await using broker = await BROKERS.NATS();
  await using app = await deploy(broker, {
    vars: { HANDLER: '{"limits":{"perKey":{"running":101}}}' },
  });
  expect(await app.workerd.scheduled()).toBe("ok");
  await app.saw("error.store");
});

test.each(sized(["newest"], ["2.10", "newest"]))(
  "on NATS %s, a queue runs although others have no stream left",
  async (version) => {
    const config =
      "no_auth_user: a, accounts { A { users: [{ user: a, password: a }], jetstream { max_streams: 2 } } }";
    const server = await startNats({ version, config });
    await using _ = { [Symbol.asyncDispose]: () => server.stop() };
    await using app = await deploy({ env: { EDDY_BROKER: server.url } });
    await enqueueOutside({ broker: server.url }, "first");
    await app.workerd.scheduled();
    await app.saw("first");
    await until("the fault is logged", () => app.logged.join().includes("maximum number of streams"));
    await run(app, "second");
  },
);
