// needs: redis, nats, postgres
/** With the binding `EDDY_DRAINS`, jobs run once, and without a cron. No test here fires one. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import { sharedTest } from "../../support/shared_test.ts";
import { sized } from "../../support/sized.ts";
import { until } from "../../support/until.ts";
import { BROKERS, deploy, TOKEN } from "./drains_app.ts";

describe.each(Object.keys(BROKERS))("on %s", (kind) => {
  let broker: AsyncDisposable;
  let app: Awaited<ReturnType<typeof deploy>>;
  beforeAll(async () => {
    broker = await BROKERS[kind]();
    app = await deploy(broker);
  });
  afterEach(async () => {
    expect(app.repeated()).toEqual([]);
    expect((await app.workerd.records()).filter(({ refused, error }) => refused > 0 || error)).toEqual([]);
    expect([...app.effects.keys()].filter((name) => /^error\.(?!job)/.test(name))).toEqual([]);
  });
  afterAll(async () => {
    await app?.[Symbol.asyncDispose]();
    await broker?.[Symbol.asyncDispose]();
  });

  /** Each case ends when its effect has arrived. */
  const LATER = {
    delay: (name) => app.call("enqueue", "mails", { name }, { delay: "3s" }),
    retry: (name) => app.call("enqueue", "others", { name, failures: 1 }),
    sleep: (name) => app.call("enqueue", "runs", { name, sleep: "3s" }),
    child: (name) => app.call("enqueue", "runs", { name, child: { name: `${name}.child` } }),
    async signal(name) {
      const { id } = await app.call("enqueue", "runs", { name, signal: "go" });
      await app.saw(`${name}.began`);
      await app.call("signal", "runs", id, "go");
    },
    async cancel(name) {
      const { id } = await app.call("enqueue", "runs", { name: `${name}.run`, sleep: "1h", undo: name });
      await until("it sleeps", async () => (await app.call("find", "runs", id)).state === "delayed");
      await app.call("cancel", "runs", id);
    },
    async tick(name) {
      await app.call("schedule", "mails", name, "3s");
      await until("it has come twice", () => app.effects.get(name) >= 2);
      await app.call("unschedule", "mails", name);
    },
    async route(name) {
      const headers = { authorization: `Bearer ${TOKEN}`, "content-type": "application/json" };
      await app.workerd.json("/v1/queues/mails/jobs", {
        method: "POST",
        headers,
        body: JSON.stringify({ name }),
      });
    },
    ...(kind === "Postgres" && { transaction: (name) => app.call("inTransaction", "mails", { name }) }),
  };

  // The test beside a long job has all of these on each broker.
  sharedTest(kind, Object.keys(BROKERS)).each(Object.keys(LATER))("a %s needs no cron", async (name) => {
    await LATER[name](name);
    await app.saw(name);
  });

  test("an earlier alarm makes the object forget no later work", async () => {
    await app.call("enqueue", "mails", { name: "late" }, { delay: "6s" });
    await app.call("enqueue", "others", { name: "retried", failures: 2 });
    await app.call("enqueue", "mails", { name: "early" }, { delay: "2500ms" });
    await app.saw("early", "retried", "late");
  });

  test("all of that goes on beside a long job", async () => {
    const end = app.hold("long");
    await app.call("enqueue", "mails", { name: "long" });
    await app.saw("long");
    for (let n = 0; n < 30; n++) {
      await app.call("enqueue", "mails", { name: `beside${n}`, fetches: 2 });
      await app.saw(`beside${n}`);
    }
    await Promise.all(
      Object.entries(LATER).map(([name, begin]) => begin(`${name}2`).then(() => app.saw(`${name}2`))),
    );
    end();
  }, 180_000);

  test("uneven backlogs, a chain and a job of 120 requests repeat no effect", async () => {
    const bodies = (prefix) =>
      Array.from({ length: sized(100, 1_000) }, (_, n) => ({ name: prefix + n, fetches: 1 + ((n * 7) % 5) }));
    const backlogs = { mails: bodies("m"), others: bodies("o"), runs: bodies("r").slice(0, 20) };
    let chain = { name: "link0" };
    for (let n = 1; n < 30; n++) chain = { name: `link${n}`, next: chain };
    backlogs.mails.unshift(chain, { name: "large", fetches: 120 });
    for (const [to, all] of Object.entries(backlogs))
      await app.call(
        "enqueueMany",
        to,
        all.map((body) => ({ body })),
      );
    await app.saw(
      "link0",
      ...Object.values(backlogs)
        .flat()
        .map(({ name }) => name),
    );
    for (const to of Object.keys(backlogs))
      await until("all have ended", () =>
        app.call("counts", to).then(({ ready, running }) => ready + running === 0),
      );
  }, 180_000);
});
