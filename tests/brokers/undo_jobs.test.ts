// needs: redis, postgres, nats
/** A cancel by key or tag spares the jobs that undos enqueue, and those that follow from them. */
import { afterAll, beforeAll, describe, expect } from "bun:test";
import { createJobs, jobFor, queue } from "../../runtimes/app/mod.ts";
import { sharedTest } from "../support/shared_test.ts";
import { until } from "../support/until.ts";
import { STORES, type Store } from "../support/workflow_stores.ts";

const ORDERS = ["a", "b", "c", "d", "e"];
const named = (name: string) => queue<string>(`${name}-${crypto.randomUUID()}`);

describe.each(Object.keys(STORES))("%s", (name) => {
  const shared = sharedTest(name, ["memory", "sqlite"]);
  let store: Store;
  beforeAll(async () => {
    store = await STORES[name]();
  });
  afterAll(() => store.stop());

  /** Returns an app with charged orders of one customer, whose undos call `undo`. */
  async function shop(queues, undo) {
    const orders = named("orders").workflow(async (run) => {
      await run.step("charge", () => {}, { undo: () => undo(jobs, run.id) });
      await run.sleep("ship", "1 day");
    });
    const jobs = createJobs({ broker: () => store.connect(), queues: [orders, ...queues], log() {} });
    for (const id of ORDERS) await jobs.enqueue(orders, id, { id, key: "ada", tags: ["ada"] });
    await jobs.start();
    await until("all orders sleep", async () => (await jobs.counts(orders)).delayed === ORDERS.length);
    return { jobs, orders, [Symbol.asyncDispose]: () => jobs.close() };
  }

  for (const filter of [{ key: "ada" }, { tag: "ada" }])
    shared(`a cancel of ${JSON.stringify(filter)} spares refunds, and all that they enqueue`, async () => {
      const ran: string[] = [];
      const options = { key: "ada", delay: 50 };
      const mails = named("mails").handle(({ body }) => void ran.push(body), {
        limits: { perKey: { ordered: true } },
      });
      const receipts = named("receipts").handle(async (job) => {
        await app.jobs.enqueue(mails, `${job.body} by jobs`, options);
        const whenDone = jobFor(mails, `${job.body} last`, options);
        await job.enqueueMany(mails, [{ body: `${job.body} by job`, ...options }], { whenDone });
      });
      const refunds = named("refunds").workflow(async (run) => {
        await run.step("mail", () => app.jobs.enqueue(mails, `${run.body} by step`, options));
        await run.invoke("receipt", receipts, run.body, options);
        await run.enqueue(mails, `${run.body} by run`, options);
      });
      await using app = await shop([mails, receipts, refunds], (jobs, id) =>
        jobs.enqueue(refunds, id, { ...options, tags: ["ada"] }),
      );
      const result = await app.jobs.bulk("cancel", filter);
      expect(result.changed).toBe(ORDERS.length);
      expect(result.isIncomplete).toBeUndefined();
      const ways = ["by job", "by jobs", "by run", "by step", "last"];
      const expected = ORDERS.flatMap((id) => ways.map((way) => `${id} ${way}`));
      await until("all mails are sent", () => ran.length === expected.length);
      expect(ran.toSorted()).toEqual(expected);
    });

  shared("a later cancel names the spared jobs, and a cancel by id takes them", async () => {
    const [plain, runs] = [named("plain").handle(() => {}), named("runs").workflow(async () => {})];
    const later = { key: "ada", delay: "1h" };
    await using app = await shop([plain, runs], async (jobs, id) => {
      for (const one of [plain, runs]) await jobs.enqueue(one, id, { id, ...later });
    });
    await app.jobs.cancel(app.orders, "a");
    await until("a is undone", async () => (await app.jobs.find(app.orders, "a"))?.state === "done");
    await app.jobs.enqueue(plain, "", { id: "other", ...later });
    const reason = expect.stringContaining("follows from an undo");
    expect(await app.jobs.bulk("cancel", { queue: [plain, runs], key: "ada" })).toEqual({
      changed: 1,
      refused: [runs, plain].map((one) => ({ queue: one.name, id: "a", reason })),
    });
    expect((await app.jobs.find(plain, "a"))?.headers).toEqual({});
    expect(await app.jobs.cancel(plain, "a")).toBe("delayed");
    const forged = app.jobs.enqueue(plain, "", { headers: { Eddy_Undo: "1" } });
    await expect(forged).rejects.toThrow("a name that Eddy does not use itself");
  });
});
