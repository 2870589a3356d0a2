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
      expect(await app.operator.bulk(action, ADA)).toEqual({
        changed: 6,
        refused: [{ queue: app.work.name, id: "shared", reason: "a job of another key has the same id" }],
      });
      expect(await app.runAll()).toEqual(action === "redrive" ? [0, 1, 2, 3, 5, 6] : []);
      expect(await app.dead()).toEqual([100, 101, 4]);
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

  shared.each([
    ["redrive", "peek", 2, true],
    ["redrive", "redrive", 1, false],
    ["delete", "find", 1, true],
    ["delete", "deleteDead", 1, true],
  ] as const)("%s does not count a dead letter that goes before a %s", async (action, verb, nth, isNamed) => {
    let calls = 0;
    let deleting: Promise<unknown> | undefined;
    await using app = open(async (method, call) => {
      if (method === verb && ++calls === nth) deleting = app.jobs.delete(app.work, "j996");
      await deleting;
      return call();
    });
    await app.bury(numbers(6));
    expect(await app.operator.bulk(action, ADA)).toEqual({
      changed: 5,
      refused: isNamed ? [{ queue: app.work.name, id: "j996", reason: "it is gone" }] : [],
    });
    expect([await app.runAll(), await app.dead()]).toEqual([action === "redrive" ? [0, 1, 2, 4, 5] : [], []]);
  });

  shared("a redrive that has failed halfway goes on in order", async () => {
    let calls = 0;
    await using app = open((method, call) =>
      method === "redrive" && ++calls === 2 ? Promise.reject(new Error("Cut off")) : call(),
    );
    await app.bury([0, 1, 2]);
    await app.bury([100], "bob", () => "j997");
    await app.bury([3, 4, 5]);
    await expect(app.operator.bulk("redrive", ADA)).rejects.toThrow("Cut off");
    expect(await app.dead()).toEqual([2, 100, 3, 4, 5]);
    expect((await app.operator.bulk("redrive", ADA)).changed).toBe(4);
    expect(await app.runAll()).toEqual(numbers(6));
  });

  test("a cancel that fails within a group waits for the group, starts no job and can be repeated", async () => {
    let [calls, inFlight] = [0, 0];
    await using app = open(async (method, call) => {
      if (method !== "cancel") return call();
      if (++calls === 5) throw new Error("Cut off");
      inFlight += 1;
      return call().finally(() => inFlight--);
    });
    app.repair();
    await app.jobs.enqueueMany(
      app.work,
      numbers(30).map((body) => ({ body, ...ADA })),
    );
    const error = await app.operator.bulk("cancel", ADA).catch((error) => [error.message, inFlight]);
    expect([error, calls]).toEqual([["Cut off", 0], 20]);
    await app.jobs.drain({ budget: { maxWait: 0 } });
    expect(await app.operator.bulk("cancel", ADA)).toEqual({ changed: 11, refused: [] });
    expect(await app.runAll()).toEqual([]);
  });
});
