/** A notification can overtake the reply to an earlier request. The worker must believe the notification. */
import { afterEach, expect, mock, spyOn, test } from "bun:test";
import { JetStreamApi } from "../../../adapters/nats/connection/jetstream_api.ts";
import { queue } from "../../../runtimes/app/mod.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { until } from "../../support/until.ts";
import { appOn } from "./keys/apps.ts";

const nats = natsForFile();
afterEach(() => mock.restore());

/** Holds back the server's first matching reply until `meanwhile` has ended. */
function delayReply(method, matches, meanwhile) {
  const ask = JetStreamApi.prototype[method];
  let isFirst = true;
  spyOn(JetStreamApi.prototype, method).mockImplementation(async function (stream, subjects) {
    const reply = await ask.call(this, stream, subjects);
    if (isFirst && matches(`${subjects}`, reply)) {
      isFirst = false;
      await meanwhile();
    }
    return reply;
  });
}

function setUp() {
  const ran = [];
  const work = queue(nats.name()).handle((job) => void ran.push(job.body), { concurrency: 5 });
  const jobs = appOn(nats.connect(), work);
  return { ran, work, jobs, [Symbol.asyncDispose]: () => jobs.close() };
}

test.each(["high", "low"])(
  "a job of %s priority runs, although a count has just missed it",
  async (priority) => {
    await using app = setUp();
    const { ran, work, jobs } = app;
    delayReply(
      "subjects",
      (filter, counts) => filter.endsWith(`${work.name}.*`) && counts.size === 0 && ran.length === 1,
      () => jobs.enqueue(work, "second", { priority }),
    );
    await jobs.enqueue(work, "first", { priority });
    await jobs.start();
    await until("both have run", () => ran.length === 2);
    expect(ran).toEqual(["first", "second"]);
  },
);

test("a queue goes on, although a new worker has just read its pause", async () => {
  await using app = setUp();
  const { ran, work, jobs } = app;
  await jobs.enqueue(work, "first");
  await jobs.pauseQueue(work);
  delayReply(
    "newest",
    (subjects) => subjects.endsWith(".paused"),
    () => jobs.resumeQueue(work),
  );
  await jobs.start();
  await until("it has run", () => ran.length === 1);
  expect(ran).toEqual(["first"]);
});
