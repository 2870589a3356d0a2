/** The fast path keeps a lone job's result by itself. It must store what the whole script stores. */
import { expect, test } from "bun:test";
import { createJobs } from "../../../runtimes/app/mod.ts";
import { queue } from "../../../src/mod.ts";
import { redisForFile } from "../../support/redis_fixture.ts";

const redis = redisForFile();

test("lone jobs keep their results and attempts, and the oldest make room", async () => {
  const echo = queue("echo").handle(
    (job) => {
      if (job.body === "again" && job.attempt === 1) throw new Error("Not yet");
      return { said: job.body };
    },
    { keepDone: { most: 3 }, backoff: { base: 1, max: 1 } },
  );
  const jobs = createJobs({ queues: [echo], broker: redis.server.url, log() {} });
  const worker = await jobs.start();
  const ids = [];
  for (const body of ["first", "second", "again", "a|b\nc", "last"]) {
    const { id } = await jobs.enqueue(echo, body);
    expect(await jobs.result(echo, id)).toEqual({ said: body });
    ids.push(id);
  }
  await worker.stop();
  expect(await Promise.all(ids.map((id) => jobs.find(echo, id)))).toMatchObject([
    undefined,
    undefined,
    { state: "done", attempts: 2, body: '"again"', result: { said: "again" } },
    { state: "done", attempts: 1, body: JSON.stringify("a|b\nc"), result: { said: "a|b\nc" } },
    { state: "done", attempts: 1, body: '"last"', result: { said: "last" } },
  ]);
  await jobs.close();
});
