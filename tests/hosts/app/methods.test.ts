/** The rules that all methods of `jobs` share. */
import { describe, expect, test } from "bun:test";
import { every, QueueAbsentError, queue, schedules } from "../../../runtimes/app/mod.ts";
import { scratchJobs } from "./scratch.ts";

const { create } = scratchJobs();
const IDS = ["a", "b"];
const mails = queue("mails").handle(() => {});

/** Makes a call for each id, all with the same object. */
function withOneObject(field, call) {
  const shared = {};
  return Promise.all(IDS.map((id) => call(id, Object.assign(shared, { [field]: id }))));
}

describe("a call takes its arguments as they are:", () => {
  test.each([
    ["send", "receive"],
    ["signal", "waitFor"],
  ])("the value of %s", async (method, wait) => {
    const runs = queue("runs").workflow((run) => run[wait]("m"));
    const jobs = create({ queues: [runs] });
    for (const id of IDS) await jobs.enqueue(runs, null, { id });
    await withOneObject("to", (id, value) => jobs[method](runs, id, "m", value));
    await jobs.drain();
    for (const id of IDS) expect(await jobs.result(runs, id)).toEqual({ to: id });
  });

  test("the body of a run that a message starts", async () => {
    const runs = queue("runs").workflow(async (run) => run.body);
    const jobs = create({ queues: [runs] });
    await withOneObject("to", (id, body) => jobs.send(runs, id, "m", 1, { start: { body } }));
    for (const id of IDS) expect((await jobs.find(runs, id)).body).toBe(`{"to":"${id}"}`);
  });

  test("raw jobs, and the query of a cancel", async () => {
    const jobs = create({ queues: [mails] });
    await withOneObject("key", (id, job) => jobs.enqueueRaw(mails, [Object.assign(job, { id, body: "1" })]));
    for (const id of IDS) expect((await jobs.find(mails, id)).key).toBe(id);
    await withOneObject("key", (_, query) => jobs.bulk("cancel", Object.assign(query, { queue: mails })));
    expect(await jobs.counts(mails)).toMatchObject({ ready: 0 });
  });

  test("jobs that are instances of a class", async () => {
    class Mail {
      constructor(id, body) {
        Object.assign(this, { id, body });
      }
    }
    const jobs = create({ queues: [mails] });
    await withOneObject("to", (id, body) => jobs.enqueueMany(mails, [new Mail(id, body)]));
    for (const id of IDS) expect((await jobs.find(mails, id)).body).toBe(`{"to":"${id}"}`);
  });

  test("a delay's date", async () => {
    const jobs = create({ queues: [mails] });
    const delay = new Date(Date.now() + 3_600_000);
    const enqueuing = jobs.enqueue(mails, 1, { delay });
    delay.setTime(Date.now());
    expect((await jobs.find(mails, (await enqueuing).id)).state).toBe("delayed");
  });

  test("a schedule's body", async () => {
    const jobs = create({ queues: [mails], schedules: schedules() });
    await withOneObject("to", (id, body) => jobs.schedules.set(every(id, "1h", mails, body)));
    for (const id of IDS)
      expect((await jobs.find(mails, await jobs.schedules.trigger(mails, id))).body).toBe(`{"to":"${id}"}`);
  });
});

test.each(["pausedKeys", "limitedKeys"])(
  "jobs.for(key).%s has no key of another customer",
  async (method) => {
    const jobs = create({ queues: [mails] });
    for (const key of IDS) {
      await jobs.pauseKey(mails, key);
      await jobs.limitKey(mails, key, { running: 1 });
    }
    expect(await jobs.for("a")[method](mails)).toMatchObject([{ key: "a" }]);
    expect(await jobs.partitions[0][method](mails)).toHaveLength(2);
  },
);

/** A new method must be added here, or refuse a call that would reach other customers. */
const FOR_ONE_CUSTOMER = [
  ...["with", "enqueue", "enqueueMany", "enqueueRaw", "send", "signal", "limits"],
  ...["find", "journal", "result", "cancel", "runNow", "delete", "pause", "resume", "restart"],
  ...["group", "groups", "cancelGroup", "pauseKey", "resumeKey", "pausedKeys", "limitKey", "limitedKeys"],
  "erase",
];

test("jobs.for(key) refuses each other method that has no filter", async () => {
  const jobs = create({ queues: [mails] });
  const others = Object.keys(jobs.with({})).filter((name) => !FOR_ONE_CUSTOMER.includes(name));
  expect(others).toContain("clear");
  for (const name of others)
    await expect(jobs.for("a")[name](mails, {})).rejects.toThrow(`${name} would cover other customers`);
});

test.each([
  ["cancel", ["a"], undefined],
  ["find", ["a"], undefined],
  ["journal", ["a"], undefined],
  ["runNow", ["a"], undefined],
  ["delete", ["a"], false],
  ["group", ["a"], undefined],
  ["groups", [], []],
  ["cancelGroup", ["a"], false],
  ["resumeKey", ["a"], undefined],
  ["pausedKeys", [], []],
])("%s finds nothing in the app's unused queue, and refuses an unknown one", async (method, args, result) => {
  const jobs = create({ queues: [mails] });
  expect(await jobs[method](mails, ...args)).toEqual(result);
  await expect(jobs[method](queue("mials"), ...args)).rejects.toBeInstanceOf(QueueAbsentError);
});
