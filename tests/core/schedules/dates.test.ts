/** Delays until a date, and schedules with a start and an end. */
import { expect, test } from "bun:test";
import { createJobs, cron, every, jobFor, queue, schedules } from "../../../runtimes/app/mod.ts";
import { testJobs } from "../../../runtimes/testing.ts";
import { app as simulated } from "../workflow/app.ts";

const at = (time: string) => new Date(`2030-01-${time}Z`);
const now = at("01T00:00");
const mails = queue("mails").handle(() => {});

test("a job waits for its date, and the past means now", async () => {
  await using app = testJobs(createJobs({ queues: [mails] }), { now });
  await app.enqueue(mails, 0, { id: "past", delay: new Date(0) });
  await app.enqueue(mails, 0, { id: "later", delay: at("03T00:00") });
  expect([await app.pass("47h"), await app.pass("2h")]).toMatchObject([[{ id: "past" }], [{ id: "later" }]]);
});

test("a follow-up keeps its date, however long its handler goes on", async () => {
  const [slow, later] = [queue<number>("slow"), queue("later")];
  const one = await simulated("worker", () => {}, {
    others: ({ io }) => [
      slow.handle((job) =>
        job.enqueue(later, 0, { id: "a", delay: new Date(job.body) }).then(() => io(20_000)),
      ),
    ],
  });
  const dueAt = one.platform.wallNow() + 3_600_000;
  await one.jobs.enqueue(slow, dueAt);
  await one.work();
  const job = await one.jobs.find(later, "a");
  expect([Math.floor((job!.dueAt! - dueAt) / 1_000), job!.headers]).toEqual([0, {}]);
});

test("dates that cannot be meant are refused", async () => {
  const jobs = createJobs({ queues: [mails] });
  await using _ = testJobs(jobs);
  await expect(jobs.enqueue(mails, 0, { delay: new Date("x") })).rejects.toThrow("valid Date");
  await expect(jobs.enqueue(mails, 0, { delay: now.getTime() })).rejects.toThrow("timestamp");
  await expect(jobs.enqueueMany(mails, [], { whenDone: jobFor(mails, 0, { delay: now }) })).rejects.toThrow(
    "group's end",
  );
  await expect(jobs.enqueue(mails, 0, { delay: new Date("2100"), expires: "1h" })).rejects.toThrow(
    "before its date",
  );
  await expect(jobs.enqueue(mails, 0, { delay: now.toISOString() })).rejects.toThrow("new Date");
  expect(() => every("a", "1h", mails, 0, { start: at("02T00:00"), end: now })).toThrow("before start");
  await expect(jobs.schedules.set(every("a", "1h", mails, 0))).rejects.toThrow("schedules: schedules()");
});

const bounds = { start: at("02T09:30"), end: at("04T09:30") };
const BOUNDED = [every("a", "1d", mails, 0, bounds), cron("a", "30 9 * * *", mails, 0, bounds)];

test.each(BOUNDED.flatMap((one) => [[one, true] as const, [one, false] as const]))(
  "a schedule runs from its start to its end: %#",
  async (schedule, isDeclared) => {
    const jobs = createJobs({ queues: [mails], schedules: isDeclared ? schedules(schedule) : schedules() });
    await using app = testJobs(jobs, { now });
    if (!isDeclared) await jobs.schedules.set(schedule);
    const ran = [await app.run(), await app.pass("2d"), await app.pass("9d"), await app.pass("9d")].flat();
    expect(ran.map(({ id }) => id)).toEqual([2, 3, 4].map((day) => `a@2030-01-0${day}T09:30:00Z`));
    expect(await jobs.schedules.list(mails)).toEqual([]);
  },
);

test("an end that is moved into the past removes the schedule", async () => {
  const jobs = createJobs({ queues: [mails], schedules: schedules() });
  await using app = testJobs(jobs, { now });
  await jobs.schedules.set(BOUNDED[0]!);
  expect(await jobs.schedules.list(mails)).toMatchObject([{ nextAt: +bounds.start, end: +bounds.end }]);
  await jobs.schedules.set(every("a", "1d", mails, 0, { end: new Date(0) }));
  expect([await jobs.schedules.list(mails), await app.pass("9d")]).toEqual([[], []]);
});

test("a test sees declared schedules, and the end of keepDead", async () => {
  const broken = queue("broken").handle((job) => job.deadLetter("no"), { keepDead: { for: "30d" } });
  const jobs = createJobs({ queues: [broken], schedules: schedules(cron("yearly", "0 3 1 6 *", broken, 0)) });
  await using app = testJobs(jobs, { now });
  await jobs.schedules.trigger(broken, "yearly");
  await app.run();
  expect([(await jobs.schedules.list(broken)).length, (await jobs.counts(broken)).failed]).toEqual([1, 1]);
  await app.pass("31d");
  expect((await jobs.counts(broken)).failed).toBe(0);
});

test("a schedule that starts now has its first job now", async () => {
  const jobs = createJobs({ queues: [mails], schedules: schedules() });
  await using app = testJobs(jobs, { now });
  await jobs.schedules.set(every("a", "30d", mails, 0, { start: now }));
  expect(await app.pass("1h")).toMatchObject([{ id: "a@2030-01-01T00:00:00Z" }]);
});

test("missed times count only up to an end that is set later", async () => {
  const jobs = createJobs({ queues: [mails], schedules: schedules() });
  await using app = testJobs(jobs, { now });
  await jobs.schedules.set(every("a", "1d", mails, 0, { missed: "all" }));
  await jobs.pauseQueue(mails);
  await app.pass("5d");
  await jobs.schedules.set(every("a", "1d", mails, 0, { missed: "all", end: at("03T01:00") }));
  await jobs.resumeQueue(mails);
  expect(await app.pass("1d")).toHaveLength(2);
});
