// needs: redis, nats
/** Queues with objects of their own, on the free plan and without a fault. Only the first test fires a cron. */
import { afterAll, afterEach, beforeAll, describe, expect } from "bun:test";
import { sharedTest } from "../../support/shared_test.ts";
import { until } from "../../support/until.ts";
import { BROKERS } from "./drains_app.ts";
import { deployObjects, jobsNamed, named } from "./own_objects_app.ts";

const QUEUES = {
  mails: {},
  calls: { concurrency: 23 },
  wide: { concurrency: 60 },
  single: { concurrency: 20 },
  limited: { concurrency: 20, limits: { running: 3 } },
  rated: { concurrency: 20, limits: { rate: { jobs: 3, per: "1s" } } },
  ordered: { concurrency: 8, limits: { perKey: { ordered: true } } },
  "a:b": { maxAttempts: 1 },
};
const objects = { calls: 5, wide: 3, single: 20, limited: 10, rated: 10, ordered: 4, "a:b": 1, runs: 2 };

describe.each(["Redis", "NATS"])("on %s", (kind) => {
  const test = sharedTest(kind, ["Redis", "NATS"]);
  let broker: AsyncDisposable;
  let app: Awaited<ReturnType<typeof deployObjects>>;
  const woken = async (queue) => (await app.call("woken")).filter((name) => name.startsWith(queue));
  beforeAll(async () => {
    broker = await BROKERS[kind]();
    app = await deployObjects(broker, QUEUES, { objects }, { vars: { RUNS: "1" } });
  });
  afterEach(async () => {
    // The tests share one service, so a call that is still open would count for the next test.
    for (const queue of Object.keys(QUEUES)) await app.finish(queue);
    expect([...app.service.open.keys()]).toEqual([]);
    expect(app.repeated()).toEqual([]);
    expect([...app.effects.keys()].filter((name) => /^error|^(?!.*retried).*again/.test(name))).toEqual([]);
    expect((await app.workerd.records()).filter(({ refused, error }) => refused > 0 || error)).toEqual([]);
    app.effects.clear();
  });
  afterAll(async () => {
    await app?.[Symbol.asyncDispose]();
    await broker?.[Symbol.asyncDispose]();
  });

  test("a trickle wakes one object, and an idle cron the first of each queue", async () => {
    for (const name of named("drop", 4)) {
      await app.call("enqueue", "calls", { name });
      await app.post("/v1/queues/calls/jobs", { name: `${name}.posted` });
      await app.emptied("calls");
    }
    await app.post("/v1/queues/a%3Ab/jobs", { name: "escaped" });
    await app.saw("escaped");
    expect(await app.call("woken")).toEqual(["a:b 0", "calls 0"]);
    expect(await app.workerd.scheduled()).toBe("ok");
    await Bun.sleep(1_000);
    expect(await app.call("woken")).toEqual(
      [...Object.keys(objects).map((name) => `${name} 0`), "shared"].sort(),
    );
  });

  test("a backlog fills the concurrency and no more, while another queue runs", async () => {
    await app.fill("calls", jobsNamed(named("held", 100)), 23);
    await app.call("enqueue", "mails", { name: "mail" });
    await app.saw("mail");
    await app.finish("calls");
    expect([app.service.mostOpen, app.effects.size]).toEqual([23, 101]);
  });

  test("an object is also full when it has free slots, but no connection", async () => {
    // Each object keeps one job in hand for its next free connection.
    await app.fill("wide", jobsNamed(named("held", 15 + 3)), 15);
    await app.finish("wide");
    expect(await woken("wide")).toHaveLength(3);
  });

  test("an object with one slot runs a trickle alone, but leaves no due job behind a long one", async () => {
    await woken("single");
    for (const name of named("drop", 3)) {
      await app.call("enqueue", "single", { name });
      await app.emptied("single");
      await Bun.sleep(300);
    }
    expect(await woken("single")).toEqual(["single 0"]);
    await app.call("enqueue", "single", { name: "retried", retryIn: "3s" });
    await app.emptied("single");
    await app.fill("single", jobsNamed(["held"]), 1);
    await app.saw("retried.again");
    await app.call("schedule", "single");
    await until("two occurrences have come", () => app.effects.size >= 6 + 2);
    await app.call("unschedule", "single");
    await app.finish("single");
  });

  test("a retry that all objects know of wakes only the first", async () => {
    await app.fill("calls", jobsNamed(named("held", 22)), 22);
    await app.fill("calls", [{ body: { name: "held.retried", retryIn: "6s" } }], 23);
    await app.finish("calls");
    await app.rested();
    await app.saw("held.retried.again");
    expect((await woken("calls")).filter((name) => name !== "calls 0")).toEqual([]);
  });

  test("jobs reach a free object behind full ones, also when they are due later", async () => {
    await app.fill("single", jobsNamed(["held.first"]), 1);
    await app.fill("single", jobsNamed(["held.middle"]), 2);
    // A chain of so many objects would be nested too deeply.
    await app.fill("single", jobsNamed(named("held", 18)), 20);
    for (const name of ["held.middle", "held17"]) app.service.open.get(name)();
    await until("two have ended", async () => (await app.call("counts", "single")).running === 18);
    await app.fill(
      "single",
      jobsNamed(named("held.delayed", 2), () => ({ delay: "2500ms" })),
      20,
    );
    await app.finish("single");
  });

  test("a running limit holds across objects, and its backlog wakes few", async () => {
    await app.fill("limited", jobsNamed(named("held", 30)), 3);
    await Bun.sleep(1_000);
    expect((await woken("limited")).length).toBeLessThanOrEqual(4);
    await app.finish("limited");
    expect([app.service.mostOpen, app.effects.size]).toEqual([3, 30]);
  });

  test("a rate holds across objects, and goes on while the first is full", async () => {
    const startedAt = Date.now();
    await app.fill("rated", jobsNamed([...named("held", 2), ...named("quick", 10)]), 2);
    await app.saw(...named("quick", 10));
    expect(Date.now() - startedAt).toBeGreaterThanOrEqual(3_000);
    expect((await woken("rated")).length).toBeLessThan(10);
    await app.finish("rated");
  });

  test("keys keep their order across objects", async () => {
    const names = named("held", 42);
    await app.fill(
      "ordered",
      jobsNamed(names, (n) => ({ key: `key${n % 6}` })),
      6,
    );
    await app.finish("ordered");
    await app.saw(...names);
    const byKey = (all) => Object.groupBy(all, (name) => name.slice(4) % 6);
    expect([app.service.mostOpen, byKey(app.effects.keys())]).toEqual([6, byKey(names)]);
  });

  test("each occurrence runs once while several objects are busy", async () => {
    await app.fill("calls", jobsNamed(named("held", 18)), 18);
    const startedAt = Date.now();
    await app.call("schedule", "calls");
    await until("three have come", () => app.effects.size >= 18 + 3);
    await app.call("unschedule", "calls");
    const seconds = Math.ceil((Date.now() - startedAt) / 1_000);
    await app.finish("calls");
    expect(app.effects.size - 18).toBeLessThanOrEqual(seconds);
    await app.rested();
  });

  const CROSSINGS = {
    chain(name) {
      // Deeper than calls between objects may nest.
      let link = { name, to: "mails" };
      for (let n = 1; n < 20; n++)
        link = { name: name + n, to: n % 2 ? "calls" : "mails", [n % 3 ? "followUp" : "next"]: link };
      return app.call("enqueue", link.to, link);
    },
    child: (name) => app.call("enqueue", "runs", { name, child: { name: "invoked", to: "calls" } }),
    async signal(name) {
      const { id } = await app.call("enqueue", "runs", { name, signal: "go" });
      await until("it waits", async () => (await app.call("find", "runs", id)).state === "delayed");
      await app.call("signal", "runs", id, "go");
    },
    group: (name) =>
      app.call(
        "group",
        "calls",
        jobsNamed(named("member", 12), () => ({ delay: "1s" })),
        { name, to: "mails" },
      ),
    alert: () => app.call("enqueue", "a:b", { name: "failing", fails: true }),
    "foreign-enqueue": (name) => app.call("enqueueWithoutOptions", "calls", { name }),
  };
  test.each(Object.keys(CROSSINGS))("the %s reaches another object", async (name) => {
    await CROSSINGS[name](name);
    await app.saw(name);
  });

  test("a cancel aborts a run's plain child in another object", async () => {
    const child = { name: "held-child", to: "mails", heeds: true };
    app.service.holds = true;
    const { id } = await app.call("enqueue", "runs", { name: "cancelled", child });
    await app.saw("held-child");
    // The cancelled run sends an alert of its own.
    app.effects.delete("alert");
    await app.call("cancel", "runs", id);
    await app.saw("aborted.held-child");
  });
});
