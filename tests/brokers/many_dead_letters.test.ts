// needs: redis, postgres, nats, slow
/** A redrive or a delete by key changes or refuses each dead letter of its key, however many there are. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { wrapQueue } from "../../adapters/kit/wrap_queue.ts";
import { createJobs, PermanentError, queue } from "../../runtimes/app/mod.ts";
import { bunPlatform } from "../../runtimes/platform/bun.ts";
import { createApp } from "../../src/http/mod.ts";
import { allPages } from "../../src/job/list/types.ts";
import { wrapBroker } from "../core/schedules/station.ts";
import { sized } from "../support/sized.ts";
import { enqueueWhenIdsAreFree } from "../support/when_ids_are_free.ts";
import { STORES } from "../support/workflow_stores.ts";

setDefaultTimeout(sized(120_000, 600_000));

const many = (length, make) => Array.from({ length }, (_, n) => make(n));
const ACTIONS = ["redrive", "delete"] as const;

describe.each(Object.keys(STORES))("%s", (name) => {
  let store = null;
  beforeAll(async () => {
    store = await STORES[name]();
  });
  afterAll(() => store.stop());

  function open(connect = () => store.connect()) {
    const work = queue(`q${crypto.randomUUID()}`, { dedupeWindow: 100 }).handle(
      () => Promise.reject(new PermanentError("Refused")),
      { concurrency: 200 },
    );
    const jobs = createJobs({ broker: connect, queues: [work], log() {} });
    let buried = 0;
    return {
      ...{ jobs, work },
      async bury(all) {
        for (let from = 0; from < all.length; from += 200) {
          const some = all.slice(from, from + 200);
          buried += some.length;
          await enqueueWhenIdsAreFree(jobs, work, some);
          while ((await jobs.counts(work)).failed < buried) await jobs.drain({ budget: { maxWait: 0 } });
        }
      },
      /** Acts through the route, whose pages have 50 jobs. */
      async overHttp(action, key) {
        const broker = connect();
        await using _ = { [Symbol.asyncDispose]: () => broker.close() };
        const api = createApp({
          broker,
          platform: bunPlatform(),
          definition: jobs.worker(),
          requireToken: false,
        });
        return await allPages(async (cursor) => {
          const body = JSON.stringify({ queue: work.name, key, cursor });
          const headers = { "content-type": "application/json" };
          return (await api.request(`/v1/runs/${action}`, { method: "POST", body, headers })).json();
        });
      },
      [Symbol.asyncDispose]: () => jobs.close(),
    };
  }

  // Redis searches 3,000 dead letters in a step.
  const [all, each] = sized(name === "redis" ? [5_000, 20] : [600, 2], [20_000, 2]);

  test.each(ACTIONS)(`a %s takes all ${all / each} of a key among ${all}`, async (action) => {
    await using app = open();
    await app.bury(many(all, (n) => ({ body: n, key: n % each === 0 ? "ada" : `ada-${n % 100}` })));
    const changed = all / each;
    const own = await app.jobs.peek(app.work, { state: "failed", key: "ada", limit: 200 });
    expect([own.jobs.length, typeof own.cursor]).toEqual([200, "string"]);
    expect(await app.jobs.bulk(action, { key: "ada" })).toEqual({ changed, refused: [] });
    const ready = action === "redrive" ? changed : 0;
    expect(await app.jobs.counts(app.work)).toMatchObject({ ready, failed: all - changed });
    expect((await app.jobs.peek(app.work, { state: "failed", key: "ada" })).jobs).toEqual([]);
  });

  test.each(ACTIONS)(
    "a %s takes each dead letter of a key, although older ones of another key have their ids",
    async (action) => {
      await using app = open();
      const ids = many(60, (n) => `shared-${n}`);
      await app.bury(ids.map((id) => ({ body: 0, id, key: "bob" })));
      await app.bury(ids.map((id) => ({ body: 0, id, key: "ada" })));
      await app.bury(many(70, (body) => ({ body, key: "ada" })));
      expect(await app.overHttp(action, "ada")).toEqual({ changed: 130, refused: [] });
      const { jobs } = await app.jobs.peek(app.work, { state: "failed", limit: 200 });
      expect(jobs.map(({ key }) => key)).toEqual(ids.map(() => "bob"));
    },
  );

  if (name === "postgres")
    test("a dead letter counts although a later one has an earlier time", async () => {
      // A request reads the clock when it begins, and a quicker one can overtake it.
      const withSlowLast = (inner) => ({
        peek: async (...given) =>
          (await inner.peek(...given)).map((job) => (job.key === "bob" ? { ...job, diedAt: 1 } : job)),
      });
      await using app = open(() =>
        wrapBroker(store.connect(), (one) => wrapQueue(one, () => withSlowLast(one))),
      );
      await app.bury(many(5, (body) => ({ body, key: "ada" })));
      await app.bury([{ body: 0, key: "bob" }]);
      expect(await app.jobs.bulk("redrive", { key: "ada" })).toEqual({ changed: 5, refused: [] });
    });
});
