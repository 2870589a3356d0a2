/** A retry under strict order waits for its key's rate. `brokers/ordered_retries.test.ts` has real brokers. */
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { testJobs } from "../../../runtimes/testing.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const rate = { jobs: 2, per: "2 days" };
const PACED = { limits: { perKey: { ordered: true, rate } }, keyOptional: true, backoff: () => "1h" };
const work = queue("work");

function fail() {
  throw new Error("Status 429");
}

/** Runs one job, whose handler calls `isFirst`. Returns the hours at which it did. */
async function hoursOf(handlerOf, options = { key: "k" }, before = () => {}) {
  const times = [];
  const jobs = createJobs({ queues: [handlerOf(() => times.push(app.now()) === 1)], log() {} });
  await using app = testJobs(jobs, { replayAfterSteps: false });
  await before(jobs);
  await jobs.enqueue(work, null, options);
  await app.run();
  return times.map((time) => Math.round((time - times[0]) / HOUR_MS));
}

/** Each returns a handler that does something only in its first attempt. */
const plain = (first, more) => (isFirst) =>
  work.handle((job) => isFirst() && first(job), { ...PACED, ...more });
const step = (first, more) => (isFirst) =>
  work.workflow((run) => run.step("call", (one) => isFirst() && first(one)), { ...PACED, ...more });
const aborted = ({ signal }) => new Promise((end) => signal.addEventListener("abort", end));

test.each([
  ["a throw", plain(fail)],
  ["a timeout", plain(aborted, { timeout: 20 })],
  ["an ignored timeout", plain(() => new Promise(() => {}), { timeout: 20 })],
  ["job.retry", plain((job) => job.retry())],
  ["job.retry without a delay", plain((job) => job.retry({ delay: 0 }))],
  ["a free retry", plain((job) => job.retry({ delay: "2h", free: true }))],
  ["a batch's throw", (isFirst) => work.handleBatch(() => isFirst() && fail(), PACED)],
  ["a batch's retry", (isFirst) => work.handleBatch(([job]) => void (isFirst() && job.retry()), PACED)],
  ["a step's throw", step(fail)],
  ["a step's timeout", step(aborted, { timeout: 20 })],
  [
    "a failed read outside steps",
    (isFirst) =>
      work.workflow(() => Bun.sleep(5).then(() => isFirst() && fail()), { ...PACED, allowReads: true }),
  ],
])(
  "the retry after %s waits for the key's interval",
  async (_, handlerOf) => {
    expect(await hoursOf(handlerOf)).toEqual([0, 24]);
  },
  60_000,
);

test("a longer delay stays", async () => {
  expect(await hoursOf(plain((job) => job.retry({ delay: "30h" })))).toEqual([0, 30]);
});

test("a job without a key waits only for its backoff", async () => {
  expect(await hoursOf(plain(fail), {})).toEqual([0, 1]);
});

test.each([
  ["faster", { ordered: true, rate }, 24],
  ["faster, without strict order", { rate }, 1],
])("a key whose own rate is %s", async (_, perKey, hours) => {
  const limit = (jobs) => jobs.limitKey(work, "k", { rate: { jobs: 1, per: "1m" } });
  expect(await hoursOf(plain(fail, { limits: { perKey } }), { key: "k" }, limit)).toEqual([0, hours]);
});

test("runNow ends the wait, and the key's next job waits longer", async () => {
  const hours = [];
  const handler = work.handle(() => hours.push(Math.floor(app.now() / HOUR_MS)) === 1 && fail(), PACED);
  const jobs = createJobs({ queues: [handler], log() {} });
  await using app = testJobs(jobs, { now: new Date(0) });
  for (const id of ["a", "b"]) await jobs.enqueue(work, null, { id, key: "k" });
  await app.pass("2h");
  await jobs.runNow(work, "a");
  await app.run();
  expect(hours).toEqual([0, 2, 48]);
});

test("the interval counts from the job's start", async () => {
  const delays = [];
  const handler = work.handle(() => Bun.sleep(200).then(fail), { ...PACED, maxAttempts: 2 });
  const jobs = createJobs({ queues: [handler], log: (_, __, { retryInMs }) => delays.push(retryInMs) });
  await using app = testJobs(jobs);
  await jobs.enqueue(work, null, { key: "k" });
  await app.run();
  expect(delays.find(Boolean)).toBeWithin(DAY_MS - HOUR_MS, DAY_MS - 150);
});

test("a sleep is no retry, also beside a step's backoff", async () => {
  const flow = (isFirst) => (run) =>
    Promise.all([
      run.step("call", () => isFirst() && fail(), { backoff: () => "3h" }),
      run.sleep("pause", "2h").then(() => run.step("next", isFirst)),
    ]);
  expect(await hoursOf((isFirst) => work.workflow(flow(isFirst), PACED))).toEqual([0, 2, 26]);
});

test("a deadline and the retry of an undo do not wait for the interval", async () => {
  const flow = (isFirst) => async (run) => {
    await run.step("book", isFirst, { undo: (_, { attempt }) => isFirst() || (attempt === 1 && fail()) });
    await run.step("call", fail);
  };
  const handlerOf = (isFirst) => work.workflow(flow(isFirst), { ...PACED, deadline: "3h" });
  expect(await hoursOf(handlerOf)).toEqual([0, 3, 4]);
});
