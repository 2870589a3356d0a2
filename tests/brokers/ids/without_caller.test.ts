// needs: redis, postgres, nats
/** Follow-ups, occurrences and `whenDone` jobs meet ids that are taken. No caller is there to hear of it. */
import { afterAll, afterEach, beforeAll, describe, expect } from "bun:test";
import { createJobs } from "../../../runtimes/app/mod.ts";
import { jobFor, queue } from "../../../src/mod.ts";
import { every, schedules } from "../../../src/schedules/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { sharedTest } from "../../support/shared_test.ts";
import { STORES, type Store } from "../../support/workflow_stores.ts";

const BROKERS = ["sqlite", "redis", "nats", "postgres"];
const NORTH = { id: "inv-1", key: "north", delay: "1h" };
const SOUTH = { id: "inv-1", key: "south" };
let serial = 0;

describe.each(BROKERS)("on %s", (name) => {
  const test = sharedTest(name, BROKERS.slice(1));
  let store: Store;
  let close = async () => {};
  beforeAll(async () => {
    store = await STORES[name]();
  });
  afterEach(() => close());
  afterAll(() => store.stop());

  const named = (prefix: string, options?) => queue(`${prefix}-${++serial}`, options);

  async function start(...queues) {
    const [lines, errors] = [[], []];
    const jobs = createJobs({
      queues,
      schedules: schedules(),
      broker: () => store.connect(),
      log: (level, message, fields) => lines.push({ level, message, ...fields }),
      onError: (error) => void errors.push(error.message),
    });
    close = () => jobs.close();
    await jobs.start();
    const deadIn = async (target) => {
      const read = () => jobs.peek(target, { state: "failed" });
      return (await eventually(read, (page) => page.jobs.length > 0)).jobs;
    };
    return { jobs, lines, errors, deadIn };
  }

  const until = (list: unknown[], length: number) =>
    eventually(
      async () => list,
      () => list.length >= length,
    );

  const SENDERS = {
    "a follow-up": (base, target) => base.handle((job) => job.enqueue(target, "south", SOUTH)),
    "a job of run.enqueue": (base, target) => base.workflow((run) => run.enqueue(target, "south", SOUTH)),
    "a whenDone job": (base, target) =>
      base.handle(async (job) => {
        if (job.body === "member") return;
        await job.enqueueMany(base, [{ body: "member" }], { whenDone: jobFor(target, "south", SOUTH) });
      }),
  };

  test.each(
    Object.keys(SENDERS).flatMap((sender) => [
      [sender, "handle"],
      [sender, "workflow"],
    ]),
  )("%s with another key's id becomes a dead letter, and a redrive runs it (%s)", async (sender, kind) => {
    const [ran, alerts] = [[], []];
    const onFailure = named("alerts").handle((job) => void alerts.push(job.body.key));
    const invoices = named("invoices")[kind](async (job) => void ran.push(job.body), { onFailure });
    const orders = SENDERS[sender](named("orders"), invoices);
    const { jobs, errors, deadIn } = await start(orders, invoices, onFailure);
    await jobs.enqueue(invoices, "north", NORTH);
    await jobs.enqueue(orders, null);

    const [dead] = await deadIn(invoices);
    expect(dead.key).toBe("south");
    expect(dead.failure.message).toContain('another key holds its id "inv-1"');
    expect(dead.failure.message).not.toContain("north");
    expect(await until(alerts, 1)).toEqual(["south"]);
    expect(errors).toEqual([dead.failure.message]);
    expect(ran).toEqual([]);

    await jobs.redrive(invoices, { ids: [dead.id] });
    expect(await until(ran, 1)).toEqual(["south"]);
    expect(await jobs.find(invoices, "inv-1")).toMatchObject({ state: "delayed", key: "north" });
  });

  test("an outer group hears that an inner whenDone job has become a dead letter", async () => {
    const counts = [];
    const invoices = named("invoices").handle(() => {});
    const orders = SENDERS["a whenDone job"](named("orders"), invoices);
    const totals = named("totals").handle((job) => void counts.push(job.group));
    const { jobs } = await start(orders, invoices, totals);
    await jobs.enqueue(invoices, "north", NORTH);
    await jobs.enqueueMany(orders, [{ body: null }], { whenDone: jobFor(totals, null), onDead: "continue" });
    expect(await until(counts, 1)).toEqual([{ size: 1, done: 0, dead: 1, cancelled: 0, expired: 0 }]);
  });

  test.each([1, 130_000])("an occurrence of %d characters becomes a dead letter", async (length) => {
    const digests = named("digests").handle(() => {});
    const { jobs, deadIn } = await start(digests);
    const at = new Date(Math.floor(Date.now() / 1_000) * 1_000);
    const id = `digest@${at.toISOString().replace(".000Z", "Z")}`;
    await jobs.enqueue(digests, "north", { ...NORTH, id });
    await jobs.schedules.set(every("digest", "1d", digests, "x".repeat(length), { key: "south", start: at }));
    expect(await deadIn(digests)).toMatchObject([
      { key: "south", failure: { message: expect.stringContaining(id) } },
    ]);
    expect(await jobs.find(digests, id)).toMatchObject({ state: "delayed", key: "north" });
  });

  test("a schedule does not replace that of another key", async () => {
    const bodies = [];
    const digests = named("digests").handle((job) => void bodies.push(job.body));
    const { jobs } = await start(digests);
    const set = (key: string, body = key) =>
      jobs.schedules.set(every("digest", "1d", digests, body, { key }));
    await set("north");
    await expect(set("south")).rejects.toMatchObject({ code: "id-taken", ids: ["digest"] });
    await jobs.schedules.trigger(digests, "digest");
    await until(bodies, 1);
    await set("north", "changed");
    await jobs.schedules.remove(digests, "digest");
    await set("south");
    await jobs.schedules.trigger(digests, "digest");
    expect(await until(bodies, 2)).toEqual(["north", "south"]);
  });

  test("the log names a follow-up that is a plain duplicate", async () => {
    const syncs = named("syncs").handle(() => {});
    const prices = named("prices").handle((job) => job.enqueue(syncs, job.body, { id: "product-7" }));
    const { jobs, lines } = await start(prices, syncs);
    await jobs.enqueue(syncs, 10, { id: "product-7" });
    await jobs.enqueue(prices, 12);
    const isReport = (line) => line.level === "warn" && JSON.stringify(line).includes("product-7");
    const reports = await eventually(
      async () => lines.filter(isReport),
      (found) => found.length > 0,
    );
    expect(reports).toMatchObject([{ message: expect.stringContaining("duplicate") }]);
  });

  test.each(["handle", "workflow"])("a follow-up with its own job's id throws at once (%s)", async (kind) => {
    const base = named("pages");
    const pages = base[kind]((job) => job.enqueue(base, job.body + 1, { id: job.id }));
    const { jobs, deadIn } = await start(pages);
    await jobs.enqueue(pages, 1, { id: "sync" });
    expect(await deadIn(pages)).toMatchObject([
      { failure: { message: expect.stringContaining("cannot enqueue its own id") } },
    ]);
  });

  test.each([
    ["there is no window", { dedupeWindow: 0 }, { id: "sync" }],
    ["it is unique only until it starts", {}, { id: "sync", unique: "untilStarted" }],
    ["Eddy has generated it", {}, {}],
  ])("a job passes on its id if %s", async (_, settings, options) => {
    const ran = [];
    const base = named("pages", settings);
    const pages = base.handle(async (job) => {
      ran.push(job.body);
      if (job.body === 1) await job.enqueue(base, 2, { ...options, id: job.id });
    });
    const { jobs } = await start(pages);
    await jobs.enqueue(pages, 1, options);
    expect(await until(ran, 2)).toEqual([1, 2]);
  });
});
