/** Delayed jobs with an id, and schedules that skip overlaps, need no settings and no search. */
import { expect, test } from "bun:test";
import { every, queue, schedules } from "../../../runtimes/app/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { sized } from "../../support/sized.ts";
import { fill, meteredApp } from "./metered_app.ts";

const nats = natsForFile(undefined, { version: "newest" });

test.each(["5m", "30d"])("a reminder in %s is found, cancelled and enqueued again", async (delay) => {
  const reminders = queue(nats.name());
  const { jobs } = meteredApp(nats);
  for (const body of [1, 2, 3]) {
    expect((await jobs.enqueue(reminders, body, { id: "r", delay })).duplicate).toBe(false);
    expect((await jobs.enqueue(reminders, 0, { id: "r", delay })).duplicate).toBe(true);
    expect(await jobs.find(reminders, "r")).toMatchObject({ state: "delayed", body: `${body}` });
    expect([await jobs.cancel(reminders, "r"), await jobs.cancel(reminders, "r")]).toEqual([
      "delayed",
      undefined,
    ]);
  }
  expect((await jobs.counts(reminders)).delayed).toBe(0);
});

test("its id outlasts the dedupe window", async () => {
  const reminders = queue(nats.name(), { dedupeWindow: 100 });
  const { jobs } = meteredApp(nats);
  await jobs.enqueue(reminders, 1, { id: "r", delay: "1d" });
  await Bun.sleep(500);
  expect((await jobs.enqueue(reminders, 2, { id: "r", delay: "1d" })).duplicate).toBe(true);
});

test("a cancel of an unknown id reads no reminder, and still notices a plain job", async () => {
  const reminders = queue(nats.name());
  const producer = meteredApp(nats).jobs;
  const plain = await producer.enqueue(reminders, 0);
  const delayed = await producer.enqueue(reminders, 0, { delay: "1d" });
  await fill(producer, reminders, sized(1_000, 12_000), (n) => ({ body: n, id: `r${n}`, delay: "1d" }));
  const { jobs, received } = meteredApp(nats);
  expect(await jobs.cancel(reminders, "unknown")).toBeUndefined();
  expect(received.bytes).toBeLessThan(100_000);
  for (const id of [plain.id, delayed.id])
    await expect(jobs.cancel(reminders, id)).rejects.toThrow("no record of it");
});

test("`maxDelay` works and a schedule skips overlaps beside more jobs than a search would read", async () => {
  let [running, most, ended] = [0, 0, 0];
  const errors = [];
  const reports = queue(nats.name()).handle(
    async () => {
      most = Math.max(most, ++running);
      await Bun.sleep(ended === 0 ? 2_500 : 0);
      [running, ended] = [running - 1, ended + 1];
    },
    { concurrency: 4 },
  );
  const more = {
    schedules: schedules(every("report", "1s", reports, 1, { overlap: "skip" })),
    onError: (error) => errors.push(error),
  };
  const apps = [1, 2].map(() => meteredApp(nats, [reports], more).jobs);
  await fill(apps[0], reports, 10_200, (n) => ({ body: n, delay: "1d" }));
  await apps[0].enqueue(reports, 1, { id: "debounced", unique: "latest", delay: "1d", maxDelay: "2d" });
  for (const jobs of apps) await jobs.start();
  await eventually(
    () => ended,
    (count) => count >= 3,
  );
  for (const jobs of apps) await jobs.close();
  expect([most, errors]).toEqual([1, []]);
});

test("a reminder that has moved in is cancelled and keeps out its duplicate", async () => {
  const [from, to] = [queue(nats.name()), queue(nats.name())];
  const { jobs } = meteredApp(nats);
  await jobs.enqueue(from, 1, { id: "r", delay: "1d" });
  await (await nats.open(to.name)).moveIn(await (await nats.open(from.name)).moveOut(10));
  expect((await jobs.enqueue(to, 2, { id: "r", delay: "1d" })).duplicate).toBe(true);
  expect(await jobs.cancel(to, "r")).toBe("delayed");
});
