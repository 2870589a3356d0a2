/** The rules of `jobs.erase`. `tests/brokers` shows that no broker keeps anything. */
import { expect, test } from "bun:test";
import { createJobs, every, PermanentError, queue, schedules } from "../../../runtimes/app/mod.ts";
import { testJobs } from "../../../runtimes/testing.ts";
import { until } from "../../support/until.ts";

const NONE = { ready: 0, delayed: 0, running: 0, failed: 0 };
const north = { key: "north" };

function shop(declared = () => []) {
  const down = new Set();
  const calls = [];
  const call = (name, value) => {
    if (down.has(name)) throw new PermanentError(`${name} is down`);
    calls.push(`${name} ${value}`);
    return value;
  };
  const kept = { keepDone: {} };
  const alerts = queue("alerts").handle((job) => call("page", job.body.id), kept);
  const mails = queue("mails").handle((job) => call("mail", job.body), kept);
  const labels = queue("labels").handle((job) => call("label", job.body), kept);
  const parcels = queue("parcels").workflow((run) => run.invoke("label", labels, run.body));
  const orders = queue("orders").workflow(async (run) => {
    await run.step("charge", () => call("charge", run.body), {
      async undo() {
        call("refund", run.body);
        await jobs.enqueue(mails, `refunded ${run.body}`, { key: run.key });
      },
    });
    await run.invoke("pack", parcels, run.body, { undo: (label) => call("unpack", label) });
    await run.waitFor("delivered");
  });
  const rounds = queue("rounds").workflow(async (run) => {
    await run.invoke("label", labels, run.body);
    if (run.body < 3) return run.continue(run.body + 1);
  });
  const jobs = createJobs({
    broker: "memory:",
    queues: [alerts, mails, labels, parcels, orders, rounds],
    schedules: schedules(...declared(mails)),
    onFailure: alerts,
    log() {},
  });
  const done = async (of) =>
    (await jobs.peek(of, { state: "done", limit: 1_000 })).jobs.map(({ body }) => body);
  return { jobs, down, calls, done, alerts, mails, labels, parcels, orders, rounds };
}

test("one call with a worker undoes the key's run, and leaves only the other key's work", async () => {
  const { jobs, calls, done, alerts, mails, labels, parcels, orders } = shop();
  await jobs.start();
  for (const key of ["north", "south"]) {
    await jobs.enqueue(orders, key, { id: key, key });
    await jobs.enqueue(mails, key, { key, delay: "1h" });
    await jobs.schedules.set(every(key, "1h", mails, key, { key }));
    await jobs.limitKey(mails, key, { running: 1 });
  }
  await until(
    "both orders wait",
    async () => (await jobs.list({ state: "waiting", step: "delivered" })).runs.length === 2,
  );
  await jobs.pauseKey(orders, "north");

  let result = await jobs.erase(north);
  while (result.isIncomplete) result = await jobs.erase(north);
  expect(result.refused).toEqual([]);
  expect(calls.filter((call) => /^(un|re|mail)/.test(call))).toEqual([
    "unpack north",
    "refund north",
    "mail refunded north",
  ]);
  expect(await jobs.find(orders, "north")).toBeUndefined();
  expect((await jobs.list()).runs.map(({ queue }) => queue).sort()).toEqual(["orders", "parcels"]);
  for (const children of [labels, parcels]) expect(await done(children)).toEqual(["south"]);
  for (const others of [mails, alerts]) expect(await done(others)).toEqual([]);
  expect(await jobs.counts(mails)).toMatchObject({ ...NONE, delayed: 1 });
  expect((await jobs.schedules.list(mails)).map(({ name }) => name)).toEqual(["south"]);
  expect((await jobs.limitedKeys(mails)).map(({ key }) => key)).toEqual(["south"]);
  expect(await jobs.pausedKeys(orders)).toEqual([]);
  await jobs.close();
}, 30_000);

test("without a worker it names the run, and keeps the child whose result an undo needs", async () => {
  const { jobs, calls, done, orders, parcels } = shop();
  await using app = testJobs(jobs);
  await jobs.enqueue(orders, "north", { id: "one", ...north });
  await app.pass("1s");
  expect(await jobs.erase(north)).toMatchObject({
    isIncomplete: true,
    refused: [{ queue: "orders", id: "one", reason: expect.stringContaining("has not ended") }],
  });
  expect(await done(parcels)).toEqual(["north"]);
  await app.run();
  expect(calls).toContain("unpack north");
  // The run, its child, the refund's mail and the alert. The first call took the grandchild.
  expect(await jobs.erase(north)).toEqual({ changed: 4, refused: [] });
  expect(await jobs.erase(north)).toEqual({ changed: 0, refused: [] });
}, 30_000);

test("a failed undo, an undo's job and an alert with notUndone are kept until they succeed", async () => {
  const { jobs, down, alerts, mails, orders } = shop();
  await using app = testJobs(jobs);
  for (const [id, broken] of [
    ["one", "mail"],
    ["two", "refund"],
  ]) {
    await jobs.enqueue(orders, id, { id, ...north });
    await app.pass("1s");
    down.add(broken).add("page");
    await jobs.cancel(orders, id);
    await app.run();
  }
  const { refused, isIncomplete } = await jobs.erase(north);
  expect(isIncomplete).toBe(true);
  expect(refused.map(({ queue, reason }) => [queue, reason])).toEqual([
    ["alerts", expect.stringContaining("not undone")],
    ["mails", expect.stringContaining("follows from an undo")],
    ["orders", expect.stringContaining("an undo of the run has failed")],
  ]);
  expect((await jobs.counts(alerts)).failed).toBe(1);

  down.clear();
  await jobs.resume(orders, "two");
  for (const failed of [alerts, mails]) await jobs.redrive(failed);
  await app.run();
  expect((await jobs.erase(north)).isIncomplete).toBeUndefined();
  expect((await jobs.list()).runs).toEqual([]);
}, 30_000);

test("children and their alerts are found after a continue, and after their parent is gone", async () => {
  const { jobs, down, done, alerts, labels, rounds } = shop();
  await using app = testJobs(jobs);
  await jobs.enqueue(rounds, 1, { id: "good", ...north });
  await jobs.enqueue(rounds, 3, { key: "south" });
  await app.run();
  down.add("label");
  await jobs.enqueue(rounds, 9, { id: "bad", ...north });
  await app.run();
  await jobs.delete(rounds, "bad");
  expect(await done(alerts)).toHaveLength(2);
  expect(await done(labels)).toHaveLength(4);
  expect(await jobs.counts(labels)).toMatchObject(NONE);

  expect(await jobs.erase(north)).toEqual({ changed: 6, refused: [] });
  expect(await done(labels)).toEqual([3]);
  expect(await done(alerts)).toEqual([]);
});

test("large states are searched, and a key that contains the erased one is spared", async () => {
  const { jobs, down, done, alerts, labels, mails, parcels } = shop();
  await using app = testJobs(jobs);
  const keys = ["north-east", "North", "north"];
  const some = keys.flatMap((key) => Array.from({ length: 250 }, () => ({ body: key, key })));
  down.add("mail");
  await jobs.enqueueMany(mails, some);
  await jobs.enqueueMany(parcels, some);
  await app.run();
  expect(await jobs.erase(north)).toEqual({ changed: 1_000, refused: [] });
  expect((await jobs.counts(mails)).failed).toBe(500);
  for (const left of [await done(labels), await done(parcels), (await done(alerts)).map(({ key }) => key)]) {
    expect(left).toHaveLength(500);
    expect(left).not.toContain("north");
  }
}, 60_000);

test("a declared schedule is named, because it would come back", async () => {
  const { jobs } = shop((mails) => [every("digest", "1h", mails, "digest", north)]);
  await using app = testJobs(jobs);
  await app.pass("1s");
  expect(await jobs.erase(north)).toEqual({
    changed: 0,
    refused: [{ queue: "mails", id: "digest", reason: expect.stringContaining("your code declares") }],
    isIncomplete: true,
  });
});

test("a blocked run is named with its cure", async () => {
  let step = "charge";
  const orders = queue("orders").workflow(async (run) => {
    await run.step(step, () => {}, { undo() {} });
    await run.waitFor("delivered");
  });
  const jobs = createJobs({ broker: "memory:", queues: [orders], log() {} });
  await jobs.enqueue(orders, null, { id: "one", ...north });
  await jobs.drain();
  step = "renamed";
  await jobs.cancel(orders, "one");
  await jobs.drain();
  expect((await jobs.erase(north)).refused).toEqual([
    { queue: "orders", id: "one", reason: expect.stringContaining("is blocked") },
  ]);
  await jobs.close();
}, 30_000);

test("a kept job that is delayed is named once", async () => {
  const refunds = queue("refunds").handle(() => {});
  const undo = () => jobs.enqueue(refunds, null, { id: "refund", delay: "1h", ...north });
  const orders = queue("orders").workflow(async (run) => {
    await run.step("charge", () => {}, { undo });
    throw new PermanentError("Sold out");
  });
  const jobs = createJobs({ broker: "memory:", queues: [orders, refunds], log() {} });
  await jobs.enqueue(orders, null, north);
  await jobs.drain();
  expect((await jobs.erase(north)).refused.map(({ id }) => id)).toEqual(["refund"]);
  await jobs.close();
}, 30_000);

test("a program without handlers erases in the queues that the broker lists", async () => {
  const mails = queue("mails");
  const jobs = createJobs({ broker: "memory:" });
  for (const key of ["north", "south"]) await jobs.enqueue(mails, key, { key });
  expect(await jobs.erase(north)).toEqual({ changed: 1, refused: [] });
  expect((await jobs.peek(mails, { state: "ready" })).jobs.map(({ body }) => body)).toEqual(["south"]);
  await jobs.close();
});

test.each([[{}], [{ key: undefined }], [{ key: "" }], [{ ...north, queue: "mails" }], ["north"]])(
  "%j is refused",
  async (query) => {
    const { jobs } = shop();
    await using _app = testJobs(jobs);
    await expect(jobs.erase(query)).rejects.toMatchObject({ name: "InvalidOptionError" });
  },
);

test("jobs.for(key) erases only its own key", async () => {
  const { jobs, mails } = shop();
  await using _app = testJobs(jobs);
  await jobs.enqueue(mails, "hello", north);
  await expect(jobs.for("south").erase(north)).rejects.toThrow("takes only that key");
  expect(await jobs.for("north").erase(north)).toEqual({ changed: 1, refused: [] });
});

test("a producer without handlers cancels by key in all queues of the broker", async () => {
  const jobs = createJobs({ broker: "memory:" });
  await jobs.enqueue(queue("mails"), "hello", north);
  expect(await jobs.bulk("cancel", north)).toEqual({ changed: 1, refused: [] });
  await jobs.close();
});
