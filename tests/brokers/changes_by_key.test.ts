// needs: redis, postgres, nats
/** The jobs of a cancel, redrive or delete by key share their round trips, and still get their own results. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { wrapQueue } from "../../adapters/kit/wrap_queue.ts";
import { createJobs, PermanentError, queue } from "../../runtimes/app/mod.ts";
import { wrapBroker } from "../core/schedules/station.ts";
import { sharedTest } from "../support/shared_test.ts";
import { until } from "../support/until.ts";
import { enqueueWhenIdsAreFree } from "../support/when_ids_are_free.ts";
import { STORES, type Store } from "../support/workflow_stores.ts";

const numbers = (length: number) => Array.from({ length }, (_, n) => n);
const ADA = { key: "ada" };

describe.each(Object.keys(STORES))("%s", (name) => {
  const shared = sharedTest(name, ["memory", "sqlite", "postgres"]);
  let store: Store;
  beforeAll(async () => {
    store = await STORES[name]();
  });
  afterAll(() => store.stop());

  /** Returns an app with ordered keys, and an operator whose calls of the broker pass through `around`. */
  function open(around: Parameters<typeof wrapQueue>[2] = (_, call) => call()) {
    const ran: number[] = [];
    let isDown = true;
    const work = queue<number>(`q${crypto.randomUUID()}`, { dedupeWindow: 100 }).handle(
      ({ body }) => {
        if (isDown) throw new PermanentError("Refused");
        ran.push(body);
      },
      { concurrency: 8, limits: { perKey: { ordered: true } }, keyOptional: true },
    );
    const appOn = (broker) => createJobs({ broker, queues: [work], log() {} });
    const jobs = appOn(() => store.connect());
    const operator = appOn(() => wrapBroker(store.connect(), (one) => wrapQueue(one, () => ({}), around)));
    const drain = () =>
      until("no job is left", async () => {
        await jobs.drain({ budget: { maxWait: 0 } });
        const { ready, running } = await jobs.counts(work);
        return ready + running === 0;
      });
    return {
      ...{ jobs, operator, work, ran },
      /** Adds dead letters. Their ids sort the other way round. */
      async bury(bodies: number[], key = "ada", idOf = (body: number) => `j${999 - body}`) {
        const many = bodies.map((body) => ({ body, key, id: idOf(body) }));
        await enqueueWhenIdsAreFree(jobs, work, many);
        await drain();
      },
      repair() {
        isDown = false;
      },
      async runAll() {
        isDown = false;
        await drain();
        return ran;
      },
      dead: async () => (await jobs.peek(work, { state: "failed" })).jobs.map(({ body }) => body),
      [Symbol.asyncDispose]: async () => void (await Promise.all([jobs.close(), operator.close()])),
    };
  }

  test("a redrive keeps the order of a key, while a worker runs", async () => {
    await using app = open();
    await app.bury(numbers(15));
    await app.bury([100], "bob");
    await app.bury(numbers(30).slice(15));
    app.repair();
    await app.jobs.start();
    expect(await app.operator.bulk("redrive", ADA)).toEqual({ changed: 30, refused: [] });
    await until("all have run", () => app.ran.length === 30);
    expect([app.ran, await app.dead()]).toEqual([numbers(30), [100]]);
  });

  test.each(["redrive", "delete"] as const)(
    "%s leaves another key's job with the same id",
    async (action) => {
      await using app = open();
      await app.bury([0, 1, 2]);
      await app.bury([100], "bob", () => "j998");
      await app.bury([3], "ada", () => "j997");
      await app.bury([101], "bob", () => "shared");
      await app.bury([4], "ada", () => "shared");
      await app.bury([5, 6]);
      expect(await app.operator.bulk(action, ADA)).toEqual({ changed: 7, refused: [] });
      expect(await app.runAll()).toEqual(action === "redrive" ? numbers(7) : []);
      expect(await app.dead()).toEqual([100, 101]);
    },
  );

  shared("a redrive keeps the order of dead letters that are far from the front", async () => {
    await using app = open();
    await app.bury([0, 1]);
    await app.jobs.enqueueMany(app.work, Array(520).fill({ body: 100 }));
    await app.bury([2, 3]);
    expect(await app.operator.bulk("redrive", ADA)).toEqual({ changed: 4, refused: [] });
    expect(await app.runAll()).toEqual(numbers(4));
  });

  shared.each(["redrive", "delete"] as const)(
    "%s spares another key's job that has just got the id",
    async (action) => {
      let isReplaced = false;
      await using app = open(async (method, call) => {
        if (method === "changeRefs" && !isReplaced) {
          isReplaced = await app.jobs.delete(app.work, "j996");
          await app.bury([100], "bob", () => "j996");
        }
        return call();
      });
      await app.bury(numbers(6));
      expect(await app.operator.bulk(action, ADA)).toEqual({ changed: 5, refused: [] });
      expect(await app.runAll()).toEqual(action === "redrive" ? [0, 1, 2, 4, 5] : []);
      expect(await app.dead()).toEqual([100]);
    },
  );

  test("a cancel spares another key's job that has just got the id", async () => {
    let isReplaced = false;
    await using app = open(async (method, call) => {
      if (method === "changeRefs" && !isReplaced) {
        isReplaced = await app.jobs.delete(app.work, "a");
        await app.jobs.enqueue(app.work, 100, { id: "a", key: "bob" });
      }
      return call();
    });
    await app.jobs.enqueue(app.work, 0, { id: "a", ...ADA });
    expect(await app.operator.bulk("cancel", ADA)).toEqual({ changed: 0, refused: [] });
    expect(await app.runAll()).toEqual([100]);
  });

  test("a cancel of ready jobs also takes one that has got its key's turn meanwhile", async () => {
    let isGone = false;
    await using app = open(async (method, call) => {
      if (method === "changeRefs" && !isGone) isGone = await app.jobs.delete(app.work, "a");
      return call();
    });
    for (const id of "abc") await app.jobs.enqueue(app.work, 0, { id, ...ADA });
    expect(await app.operator.bulk("cancel", { ...ADA, state: "ready" })).toEqual({
      changed: 2,
      refused: [],
    });
    expect(await app.runAll()).toEqual([]);
  });

  test("a cancel that fails after its first page starts no job, and can be repeated", async () => {
    let calls = 0;
    await using app = open((method, call) =>
      method === "changeRefs" && ++calls === 2 ? Promise.reject(new Error("Cut off")) : call(),
    );
    app.repair();
    await app.jobs.enqueueMany(
      app.work,
      numbers(230).map((body) => ({ body, ...ADA })),
    );
    await expect(app.operator.bulk("cancel", ADA)).rejects.toThrow("Cut off");
    await app.jobs.drain({ budget: { maxWait: 0 } });
    expect(await app.operator.bulk("cancel", ADA)).toEqual({ changed: 30, refused: [] });
    expect(await app.runAll()).toEqual([]);
  });
});
