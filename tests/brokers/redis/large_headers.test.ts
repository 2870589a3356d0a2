/** Headers count towards the size of a request, which Redis limits. */
import { expect, test } from "bun:test";
import { createJobs, type FailedJob, queue } from "../../../runtimes/app/mod.ts";
import { redisForFile } from "../../support/redis_fixture.ts";

const redis = redisForFile();
const headersOf = (count: number) =>
  Object.fromEntries(Array.from({ length: count }, (_, at) => [`h${at}`, "x".repeat(3_000)]));

function appOf(...queues) {
  const broker = redis.connect();
  const jobs = createJobs({ broker: () => broker, queues, log() {} });
  return { jobs, [Symbol.asyncDispose]: () => jobs.close() };
}

test("follow-up jobs with too many headers fail their handler, and onFailure hears of it", async () => {
  const next = queue(redis.name());
  const alerts = queue<FailedJob>(redis.name());
  const many = Array(1_000).fill({ body: 1, headers: headersOf(3) });
  const first = queue(redis.name()).handle((job) => job.enqueueMany(next, many), {
    maxAttempts: 1,
    onFailure: alerts,
  });
  const failures: FailedJob[] = [];
  await using app = appOf(
    first,
    alerts.handle((job) => void failures.push(job.body)),
  );
  await app.jobs.enqueue(first, 0);
  await app.jobs.drain();
  await app.jobs.drain();
  expect(failures).toMatchObject([{ error: { name: "TooLargeError" } }]);
});

test("Eddy's own headers take no room from the bodies of follow-up jobs", async () => {
  const next = queue(redis.name());
  const first = queue(redis.name()).handle((job) =>
    job.enqueueMany(next, Array(1_000).fill({ body: "x".repeat(248) })),
  );
  await using app = appOf(first);
  await app.jobs.enqueue(first, 0);
  await app.jobs.drain();
  expect((await app.jobs.counts(next)).ready).toBe(1_000);
});

test("a run and a producer send jobs with large headers in several requests", async () => {
  const next = queue(redis.name());
  const many = Array(200).fill({ body: 1, headers: headersOf(18) });
  const runs = queue(redis.name()).workflow(async (run) => {
    await Promise.all(many.map(({ headers }) => run.enqueue(next, 1, { headers })));
  });
  await using app = appOf(runs);
  await app.jobs.enqueue(runs, 0);
  await app.jobs.drain();
  expect((await app.jobs.counts(next)).ready).toBe(200);
  await app.jobs.enqueueMany(next, many);
  expect((await app.jobs.counts(next)).ready).toBe(400);
});
