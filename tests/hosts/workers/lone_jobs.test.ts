// needs: redis, nats
/** With `EDDY_DRAINS`, a lone job's drain puts off the survey of the other queues. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { commandsOf } from "../../../bench/support/redis_cost.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { createClient } from "../../../src/http/clients/client.ts";
import { until } from "../../support/until.ts";
import { BROKERS, deploy, TOKEN } from "./drains_app.ts";

setDefaultTimeout(120_000);

describe.each(["Redis", "NATS"])("on %s", (kind) => {
  const stack = new AsyncDisposableStack();
  let app: Awaited<ReturnType<typeof deploy>>;
  let broker: Awaited<ReturnType<(typeof BROKERS)[keyof typeof BROKERS]>>;
  let otherProducer: ReturnType<typeof createJobs>;

  /** Waits until the object has drained and rests. Returns the queues of each survey. */
  async function surveys() {
    const all = [];
    await until("the object rests", async () => all.push(...(await app.call("surveysAtRest"))) > 0);
    // The next poke must not count as part of a burst.
    await Bun.sleep(200);
    return all;
  }

  beforeAll(async () => {
    broker = stack.use(await BROKERS[kind]());
    app = stack.use(await deploy(broker, { entry: join(import.meta.dir, "lone_jobs_worker.ts") }));
    otherProducer = stack.adopt(createJobs({ broker: broker.broker }), (one) => one.close());
    await app.workerd.scheduled();
    await surveys();
  });
  afterAll(() => stack.disposeAsync());

  test("a lone job's queue is opened without a survey, but not that of a duplicate", async () => {
    await app.call("enqueue", "b", "lone", { id: "lone" });
    // NATS keeps the memos in the first queue's note. A slow machine surveys the others twice.
    expect([...new Set(await surveys())]).toEqual(kind === "NATS" ? ["a", "cda"] : ["acd"]);
    await app.saw("lone");

    await app.call("enqueue", "b", "lone", { id: "lone" });
    expect(await surveys()).toEqual(["abcd"]);
  });

  test.each([{ delay: "1h" }, { delay: 3_600_000 }])("a job with %j takes one survey", async (options) => {
    await app.call("enqueue", "b", "delayed", options);
    expect(await surveys()).toEqual(["abcd"]);
  });

  const client = createClient({
    url: "http://app.test",
    token: TOKEN,
    fetch: (url, init) => app.workerd.fetch(new URL(url).pathname, init),
  });
  const post = (body, headers = {}) =>
    app.workerd.fetch("/v1/queues/b/jobs", {
      method: "POST",
      headers: { authorization: `Bearer ${TOKEN}`, ...headers },
      body: JSON.stringify(body),
    });

  /** Returns the surveys for a lone job, and its commands on Redis. A slow machine adds some, so it takes the least. */
  async function costOf(enqueue) {
    const commands = async () => ("redis" in broker ? await commandsOf(broker.redis) : 0);
    const costs = [];
    for (let i = 0; i < 3; i += 1) {
      const [body, before] = [crypto.randomUUID(), await commands()];
      await enqueue(body);
      await app.saw(body);
      costs.push({ surveys: await surveys(), commands: (await commands()) - before });
    }
    return costs.toSorted((a, b) => a.surveys.length - b.surveys.length || a.commands - b.commands)[0];
  }

  test("a lone job costs the same over the HTTP API", async () => {
    const own = await costOf((body) => app.call("enqueue", "b", body));
    const sent = [await costOf(post), await costOf((body) => client.enqueue(queue("b"), body))];
    expect(sent).toEqual([own, own]);
  });

  test("over the HTTP API, delayed jobs, duplicates and batches begin with a whole survey", async () => {
    await post("once", { "eddy-id": "once" });
    await surveys();
    for (const enqueue of [
      () => post("delayed", { "eddy-delay": "1h" }),
      () => post("once", { "eddy-id": "once" }),
      () => client.enqueue(queue("b"), "delayed", { delay: "1h" }),
      () => client.enqueue(queue("b"), "once", { id: "once" }),
      () => client.enqueueMany(queue("b"), [{ body: "first" }, { body: "second" }]),
    ]) {
      await enqueue();
      expect((await surveys())[0]).toBe("abcd");
    }
  });

  test("another producer's job starts while a lone job runs, however rarely its queue polls", async () => {
    const end = app.hold("long");
    await otherProducer.enqueue(queue("c"), "beside");
    await app.call("enqueue", "b", "long");
    await app.saw("long", "beside");
    end();
    await surveys();
  });

  test("after a quick job, another producer's ready and delayed jobs need no cron", async () => {
    await otherProducer.enqueue(queue("c"), "ready");
    await otherProducer.enqueue(queue("d"), "later", { delay: "4s" });
    await app.call("enqueue", "a", "quick");
    await app.saw("quick", "ready", "later");
    expect(app.repeated()).toEqual([]);
  });
});
