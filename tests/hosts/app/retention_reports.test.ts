// needs: redis, postgres, nats
/** `onError` hears of the accepted work that `keepDead` deletes, on every broker. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { createJobs, type HandledQueue, jobFor, queue } from "../../../runtimes/app/mod.ts";
import { defaultSettings } from "../../../src/define/queue.ts";
import { TRIM_RECORD } from "../../../src/job/dead_letters.ts";
import { fail } from "../../core/workflow/app.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { until } from "../../support/until.ts";
import { STORES, type Store } from "../../support/workflow_stores.ts";

const BROKERS = { ...STORES, "Redis over HTTP": () => startRedisOverHttp() };
const ONCE = { maxAttempts: 1 };
const KEEP_NONE = { ...ONCE, keepDead: { most: 0 } };
const fresh = () => queue(`q${crypto.randomUUID()}`);

describe.each(Object.entries(BROKERS))("%s", (_, start) => {
  let store: Store;
  beforeAll(async () => {
    store = await start();
  });
  afterAll(() => store.stop());

  function open(...queues: HandledQueue[]) {
    const heard: [id: string | undefined, lost: string][] = [];
    const broker = store.connect();
    const jobs = createJobs({
      queues,
      broker: () => broker,
      log() {},
      onError: (error, { kind, id }) =>
        kind === "dropped" && heard.push([id, (error as Error).message.replace(/.* with it /, "")]),
    });
    const drainUntilFailed = (own: HandledQueue, count: number) =>
      until(`${count} jobs have failed`, async () => {
        await jobs.drain({ budget: { maxRequests: 50, maxWait: 0 } });
        return (await jobs.counts(own)).failed === count;
      });
    const close = () => jobs.close().then(() => broker.close());
    return { jobs, broker, heard, drainUntilFailed, [Symbol.asyncDispose]: close };
  }

  /** Lets `prepare` fill the queues, and then adds `keepDead` to the last one. Returns the reports. */
  async function reportsAfter(
    queuesWith: (options: typeof ONCE) => HandledQueue[],
    prepare: (app: ReturnType<typeof open>, ...queues: HandledQueue[]) => Promise<unknown>,
  ) {
    const queues = queuesWith(ONCE);
    await using before = open(...queues);
    await prepare(before, ...queues);
    await using app = open(...queuesWith(KEEP_NONE));
    const last = queues.at(-1)!;
    const stored = app.broker.queue(last.name, defaultSettings(last));
    await stored.open();
    // A drain would notice the new option only when the next job dies.
    await stored.writeRecords!(
      [{ name: TRIM_RECORD, ifVersion: undefined, version: "1", value: "", dueInMs: 0 }],
      [],
    );
    await app.drainUntilFailed(last, 0);
    return app.heard.sort();
  }

  test("unread messages and signals, but none that were read", async () => {
    const own = fresh();
    const heard = await reportsAfter(
      (options) => [
        own.workflow(async (run) => {
          await run.step("pages", () => "x".repeat(300_000));
          await Promise.all([run.receive("first"), run.waitFor("go")]);
          await run.step("fail", fail);
        }, options),
      ],
      async ({ jobs, drainUntilFailed }, runs) => {
        for (const id of ["quiet", "sent", "signalled"]) {
          await jobs.send(runs, id, "first", 1, { start: { body: 0 } });
          await jobs.signal(runs, id, "go");
        }
        await drainUntilFailed(runs, 3);
        const start = { body: 0, again: true };
        expect(await jobs.send(runs, "sent", "second", 1, { start })).toBe("delivered");
        expect(await jobs.signal(runs, "signalled", "paid")).toBe("delivered");
      },
    );
    expect(heard).toEqual([
      ["sent", 'the unread message "second"'],
      ["signalled", 'the unread signal "paid"'],
    ]);
  });

  test("the unread signal of a plain job", async () => {
    const own = fresh();
    const heard = await reportsAfter(
      (options) => [own.handle(() => fail(), options)],
      async ({ jobs, drainUntilFailed }, plain) => {
        await jobs.enqueue(plain, 0, { id: "a" });
        await drainUntilFailed(plain, 1);
        await jobs.signal(plain, "a", "paid");
      },
    );
    expect(heard).toEqual([["a", 'the unread signal "paid"']]);
  });

  test("a whenDone job, once, and none that still runs", async () => {
    const own = fresh();
    let dropped: string | undefined;
    const heard = await reportsAfter(
      (options) => [own.handle(({ body }) => body === "last" || fail(), options)],
      async ({ jobs, drainUntilFailed }, members) => {
        const [two, whenDone] = [[{ body: 1 }, { body: 2 }], jobFor(members, "last")];
        dropped = (await jobs.enqueueMany(members, two, { whenDone }))[0]?.group;
        await jobs.enqueueMany(members, two, { whenDone, onCancelled: "continue" });
        await jobs.enqueueMany(members, two, { whenDone, onDead: "continue" });
        await drainUntilFailed(members, 6);
      },
    );
    expect(heard.map(([, lost]) => lost)).toEqual([
      `the whenDone job of group ${dropped} in queue ${own.name}`,
    ]);
  });

  test("the child of a parent that can be resumed, and not of one that is done", async () => {
    const [parents, children] = [fresh(), fresh()];
    const heard = await reportsAfter(
      (options) => [
        parents.workflow((run) =>
          run.invoke("pay", children, 0).catch((error) => run.body || Promise.reject(error)),
        ),
        children.workflow((run) => run.step("fail", fail), options),
      ],
      async ({ jobs, drainUntilFailed }, runs) => {
        await jobs.enqueue(runs, true, { id: "catches" });
        await jobs.enqueue(runs, false, { id: "fails" });
        await drainUntilFailed(runs, 1);
      },
    );
    expect(heard.map(([, lost]) => lost)).toEqual([
      `a child that job fails of queue ${parents.name} needs to go on`,
    ]);
  });
});
