// needs: redis, nats, postgres
/** With `keepDone`, a cancelled or expired job leaves a record, whoever has cancelled it. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from "bun:test";
import { wrapQueue } from "../../adapters/kit/wrap_queue.ts";
import { createJobs, jobFor, PermanentError, queue } from "../../runtimes/app/mod.ts";
import { openExisting } from "../../src/job/open_existing.ts";
import { wrapBroker } from "../core/schedules/station.ts";
import { eventually } from "../support/eventually.ts";
import { sharedTest } from "../support/shared_test.ts";
import { enqueueWhenIdsAreFree } from "../support/when_ids_are_free.ts";
import { STORES, type Store } from "../support/workflow_stores.ts";

const TOKEN = "a-token-for-this-test";
const LATER = { delay: "1h" };
const KINDS = ["sqlite", "redis", "nats", "postgres"];

describe.each(KINDS)("%s", (kind) => {
  const shared = sharedTest(kind, KINDS);
  let store: Store;
  const apps = [];
  beforeAll(async () => {
    store = await STORES[kind]();
  });
  afterEach(() => Promise.all(apps.splice(0).map((one) => one.close())));
  afterAll(() => store.stop());

  function open(options = { keepDone: {} }) {
    const name = `q${crypto.randomUUID()}`;
    const mails = queue(name, { dedupeWindow: 0 }).handle(({ body }) => {
      if (body === "bad") throw new PermanentError("Refused");
      return "sent";
    }, options);
    const calls: string[] = [];
    const noting = (verb, call) => {
      calls.push(verb);
      return call();
    };
    const appOf = (queues) => {
      const broker = () => wrapBroker(store.connect(), (one) => wrapQueue(one, () => ({}), noting));
      apps.push(createJobs({ broker, queues, streamSecret: TOKEN, log() {} }));
      return apps.at(-1);
    };
    const jobs = appOf([mails]);
    const dashboard = jobs.dashboard({ token: TOKEN });
    const api = async (path: string, body?: object, prefix = "") => {
      const init = { headers: { authorization: `Bearer ${TOKEN}` }, ...(body && { method: "POST" }) };
      const url = `http://localhost${prefix}/v1/queues/${name}/${path}`;
      return await (
        await dashboard(new Request(url, { ...init, body: body && JSON.stringify(body) }))
      ).json();
    };
    return {
      ...{ jobs, mails, api, calls, appOf, bare: queue(name) },
      endOf: async (id: string, prefix?: string) => (await api(`jobs/${id}`, undefined, prefix)).end,
      drain: () =>
        eventually(
          () => jobs.drain({ budget: { maxWait: 0 } }).then(() => jobs.counts(mails)),
          ({ ready, running }) => ready + running === 0,
        ),
      async stored() {
        const broker = store.connect();
        apps.push(broker);
        const query = { kind: "range", after: "end:", before: "end;" } as const;
        return JSON.stringify((await (await openExisting(broker, name)).readRecords(query)).records);
      },
    };
  }

  test("a cancel leaves its time without the body, evicts no result, and frees the id", async () => {
    const { jobs, mails, endOf, drain, stored } = open({ keepDone: { most: 1 } });
    await jobs.enqueue(mails, "hello", { id: "sent" });
    await drain();
    await jobs.enqueue(mails, "a secret", { id: "für Ada", key: "the north", ...LATER });
    const { enqueuedAt } = await jobs.find(mails, "für Ada");
    const before = Date.now();
    expect(await jobs.cancel(mails, "für Ada")).toBe("delayed");

    const end = await endOf("für Ada");
    expect(end).toEqual({ outcome: "cancelled", at: end.at, enqueuedAt, attempts: 0, key: "the north" });
    expect(end.at).toBeGreaterThanOrEqual(before);
    expect(await stored()).not.toContain("secret");
    expect(await jobs.find(mails, "für Ada")).toBeUndefined();
    expect(await jobs.cancel(mails, "für Ada")).toBeUndefined();
    expect(await jobs.result(mails, "sent")).toBe("sent");
    expect((await jobs.enqueue(mails, "again", { id: "für Ada", ...LATER })).duplicate).toBe(false);
    expect(await endOf("für Ada")).toBeUndefined();
    await jobs.cancel(mails, "für Ada");
    expect((await endOf("für Ada")).key).toBeUndefined();
  });

  test("a producer without the handler, the API, refs and a cancel by key all leave one", async () => {
    const { jobs, mails, bare, appOf, api, endOf, drain } = open();
    await drain();
    const ids = ["bare", "api", "ref", "refs", "key-1", "key-2"];
    for (const id of ids) await jobs.enqueue(mails, "hello", { id, key: id.split("-")[0], ...LATER });
    const refOf = async (id) => (await jobs.find(mails, id)).ref;
    const producer = appOf(undefined);
    await producer.cancel(bare, "bare");
    await api("jobs/api/cancel", {});
    await api(`jobs/ref/cancel?ref=${encodeURIComponent(await refOf("ref"))}`, {});
    await api("delete", { refs: [await refOf("refs")] });
    await producer.bulk("cancel", { queue: bare, key: "key" });
    for (const id of ids) expect({ id, ...(await endOf(id)) }).toMatchObject({ id, outcome: "cancelled" });
  });

  shared("so do a cancel of a child's run, and of the final job of a group", async () => {
    const { jobs, mails, appOf, endOf, drain } = open();
    await drain();
    const orders = queue(`q${crypto.randomUUID()}`).workflow((run) =>
      run.invoke("mail", mails, "hello", LATER),
    );
    const shop = appOf([orders, mails]);
    const drainUntil = (read, isMet) =>
      eventually(() => shop.drain({ budget: { maxWait: 0 } }).then(read), isMet);
    await shop.enqueue(orders, null, { id: "order" });
    const child = await drainUntil(
      async () => (await shop.peek(mails, { state: "delayed" })).jobs[0],
      Boolean,
    );
    expect(child.headers).toEqual({});
    await shop.cancel(orders, "order");
    await drainUntil(
      () => shop.find(mails, child.id),
      (job) => job === undefined,
    );
    for (const id of ["by-id", "by-key"])
      await jobs.enqueueMany(mails, [{ body: "hello", ...LATER }], {
        whenDone: jobFor(mails, "all", { id, key: id }),
      });
    await jobs.cancel(mails, "by-id");
    await jobs.bulk("cancel", { key: "by-key" });
    for (const id of [child.id, "by-id", "by-key"])
      expect({ id, ...(await endOf(id)) }).toMatchObject({ id, outcome: "cancelled" });
  });

  test("a wait for the result and a stream hear of a cancel and of an expiry", async () => {
    const { jobs, mails, drain, calls } = open();
    await jobs.enqueue(mails, "hello", { id: "late", expires: 1 });
    await jobs.enqueue(mails, "hello", { id: "unwanted", ...LATER });
    const streamOf = async (id) =>
      jobs.stream(new Request(`http://localhost/?token=${await jobs.streamToken(mails, id)}`));
    const streams = [await streamOf("late"), await streamOf("unwanted")];
    calls.length = 0;
    const results = ["late", "unwanted"].map((id) => jobs.result(mails, id).catch((error) => error));
    await eventually(
      () => calls,
      (all) => all.includes("find"),
    );
    await Bun.sleep(5);
    await jobs.cancel(mails, "unwanted");
    await drain();
    const [late, unwanted] = await Promise.all(results);
    expect(late).toMatchObject({ code: "job-cancelled", message: "Job late has expired" });
    expect(late.end.outcome).toBe("expired");
    expect(unwanted).toMatchObject({ code: "job-cancelled", message: "Job unwanted was cancelled" });
    expect(await streams[0].text()).toContain('{"code":"job-cancelled","message":"The job has expired"}');
    expect(await streams[1].text()).toContain('{"code":"job-cancelled","message":"The job was cancelled"}');
  });

  test.each(["a drain", "a worker"])("the record is gone once %s has run a later job", async (who) => {
    const { jobs, mails, stored, drain } = open();
    if (who === "a worker") await jobs.start();
    for (const [id, body] of [
      ["will-succeed", "hello"],
      ["will-fail", "bad"],
    ]) {
      await jobs.enqueue(mails, "hello", { id, ...LATER });
      await jobs.cancel(mails, id);
      expect(await stored()).toContain(id);
      await jobs.enqueue(mails, body, { id });
      if (who === "a drain") await drain();
      await jobs.result(mails, id).catch(() => {});
      expect(await stored()).not.toContain(id);
    }
  });

  shared("a delete leaves none, and brings back no earlier one", async () => {
    const { jobs, mails, endOf } = open();
    await jobs.enqueue(mails, "hello", { id: "m", ...LATER });
    await jobs.cancel(mails, "m");
    await enqueueWhenIdsAreFree(jobs, mails, [{ body: "hello", id: "m", ...LATER }]);
    await jobs.delete(mails, "m");
    expect(await endOf("m")).toBeUndefined();
  });

  shared("a clear leaves none, and only a clear of results removes the others", async () => {
    const { jobs, mails, endOf } = open();
    for (const id of ["cancelled", "cleared"]) await jobs.enqueue(mails, "hello", { id, ...LATER });
    await jobs.cancel(mails, "cancelled");
    await jobs.clear(mails, { state: "delayed" });
    expect(await endOf("cleared")).toBeUndefined();
    expect((await endOf("cancelled")).outcome).toBe("cancelled");
    await jobs.clear(mails, { state: "done" });
    expect(await endOf("cancelled")).toBeUndefined();
  });

  shared("a customer neither sees nor deletes another's record", async () => {
    const { jobs, mails, endOf } = open();
    const [north, south] = [jobs.for("north"), jobs.for("south")];
    await north.enqueue(mails, "hello", { id: "m", ...LATER });
    await north.cancel(mails, "m");
    await south.delete(mails, "m");
    expect(await endOf("m", "/for/south")).toBeUndefined();
    expect((await endOf("m", "/for/north")).outcome).toBe("cancelled");
    const codes = [north, south].map((one) => one.result(mails, "m").catch(({ code }) => code));
    expect(await Promise.all(codes)).toEqual(["job-cancelled", "unknown-job"]);
  });

  test("an erase leaves no record of its key, and keeps the others", async () => {
    const { jobs, mails, stored, endOf } = open();
    for (const key of ["north", "south"]) {
      for (const id of [`${key}-1`, `${key}-2`]) await jobs.enqueue(mails, "hello", { id, key, ...LATER });
      await jobs.cancel(mails, `${key}-1`);
    }
    expect((await jobs.erase({ key: "north" })).isIncomplete).toBeUndefined();
    expect(await stored()).not.toContain("north");
    expect((await endOf("south-1")).outcome).toBe("cancelled");
  });

  shared("a cancel by key records 200 jobs in one call", async () => {
    const { jobs, mails, calls, endOf } = open();
    const many = Array.from({ length: 600 }, (_, n) => ({ body: "hello", id: `m${n}`, key: "north" }));
    await jobs.enqueueMany(mails, many);
    calls.length = 0;
    expect((await jobs.bulk("cancel", { key: "north" })).changed).toBe(600);
    // The hold takes two, and each minute one.
    expect(calls.filter((verb) => verb === "writeRecords").length).toBeLessThanOrEqual(8);
    for (const id of ["m0", "m300", "m599"]) expect((await endOf(id)).outcome).toBe("cancelled");
  });

  shared("without keepDone nothing is stored, and only a caller without the handler asks", async () => {
    const { jobs, mails, bare, appOf, calls, stored, drain, endOf } = open({});
    await jobs.enqueue(mails, "hello", { expires: 1, delay: 5 });
    for (const id of ["a", "b"]) await jobs.enqueue(mails, "hello", { id, ...LATER });
    await eventually(drain, ({ delayed }) => delayed === 2);
    await jobs.cancel(mails, "a");
    expect(await endOf("a")).toBeUndefined();
    expect(calls.filter((verb) => verb.endsWith("Records"))).toEqual([]);
    await appOf(undefined).cancel(bare, "b");
    expect(calls.filter((verb) => verb.endsWith("Records"))).toEqual(["readRecords"]);
    expect(await stored()).toBe("[]");
  });

  shared("a follow-up names its own origin, and its handler sees no header for that", async () => {
    const seen = [];
    const steps = queue(`q${crypto.randomUUID()}`).handle(
      async (job) => {
        seen.push(job.headers);
        if (job.body < 2) await job.enqueue(steps, job.body + 1, { id: `step ${job.body + 1}` });
      },
      { keepDone: {} },
    );
    const headers = () => ({ tenant: "north" });
    const jobs = createJobs({ broker: () => store.connect(), queues: [steps], headers, log() {} });
    apps.push(jobs);
    await jobs.enqueue(steps, 0, { id: "step 0" });
    await eventually(
      () => jobs.drain().then(() => jobs.find(steps, "step 2")),
      (job) => job?.state === "done",
    );
    expect((await jobs.find(steps, "step 0")).enqueuedBy).toBeUndefined();
    const last = await jobs.find(steps, "step 2");
    expect(last.enqueuedBy).toEqual({ queue: steps.name, id: "step 1" });
    expect(last.headers).toEqual({ tenant: "north" });
    expect(seen).toEqual(Array(3).fill({ tenant: "north" }));
  });
});
