/** No place that stores or logs an error has the secret of its URL. */
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { jsonLine } from "../../../runtimes/platform/shared/console_log.ts";
import { testJobs } from "../../../runtimes/testing.ts";

const URL = "https://bot:SECRET@a.test/SECRET?key=SECRET";
const SHOWN = "https://a.test/…";
const error = Object.assign(new Error(`POST ${URL} failed`, { cause: new Error(`${URL} is down`) }), {
  url: URL,
  toJSON: () => ({ url: URL }),
});
const fail = () => Promise.reject(error);
const twice = { maxAttempts: 2 };

async function run(work) {
  const seen = { lines: [], alerts: [], errors: [] };
  const alerts = queue("alerts").handle(({ body }) => seen.alerts.push(body));
  const jobs = createJobs({
    queues: [work, alerts],
    onFailure: alerts,
    onError: (thrown) => void seen.errors.push(thrown),
    log: (level, message, fields) => seen.lines.push(jsonLine({ level, message }, fields)),
  });
  await using app = testJobs(jobs);
  const { id } = await jobs.enqueue(work, null);
  await app.run().catch(() => {});
  return { ...seen, job: await jobs.find(work, id) };
}

const work = queue("work");

test.each([
  ["a handler's error", work.handle(fail, twice), true],
  ["a step's error", work.workflow((run) => run.step("call", fail, twice)), true],
  ["a workflow's error", work.workflow(fail, twice), true],
  ["a thrown text", work.handle(() => Promise.reject(URL), twice), false],
  ["a thrown object", work.handle(() => Promise.reject({ message: URL }), twice), false],
  ["a retry's reason", work.handle((job) => job.retry({ reason: URL }), twice), false],
  ["a dead letter's reason", work.handle((job) => job.deadLetter(URL)), false],
  ["a logged error", work.handle((job) => job.log.warn("No luck", { error }) ?? job.deadLetter(URL)), false],
])("%s keeps only the origin", async (_, handler, isThrown) => {
  const { job, lines, alerts, errors } = await run(handler);
  for (const place of [job, lines, alerts]) {
    expect(JSON.stringify(place)).toContain(SHOWN);
    expect(JSON.stringify(place)).not.toContain("SECRET");
  }
  expect(errors.includes(error)).toBe(isThrown);
  expect(error.message).toContain(URL);
});

test("a workflow catches the same error in its first execution and in a replay", async () => {
  const caught = [];
  await run(
    work.workflow(async (run) => {
      await run.step("call", fail, twice).catch(({ message, cause }) => caught.push([message, cause.url]));
      await run.sleep("pause", "1h");
    }),
  );
  expect(caught.length).toBeGreaterThan(1);
  for (const one of caught) expect(one).toEqual([`Step "call" failed: POST ${SHOWN} failed`, SHOWN]);
});
