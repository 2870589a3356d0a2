// needs: nats
/** Retries do not stop a full queue. No lease expires in these tests, so no job can be waiting for that. */
import { describe, expect, test } from "bun:test";
import { createJobs, PermanentError, queue } from "../../../runtimes/app/mod.ts";
import { readSaved } from "../../../src/job/saved.ts";
import { eventually } from "../../support/eventually.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { sized } from "../../support/sized.ts";
import { untilEmpty } from "../nats/keys/apps.ts";

const MAX_BYTES = 100_000;
const OPTIONS = { concurrency: 8, lease: "1h", backoff: () => 300 };
const LATER = { ...OPTIONS, backoff: () => 3_600_000 };
const DOWN = "The service is down. ".repeat(7);
const bodyOf = (bytes) => "x".repeat(bytes - 2);

describe.each(sized(["newest"], ["2.10", "newest"]))("nats-server %s", (version) => {
  const nats = natsForFile(undefined, { version });

  function appOf(work, options) {
    const broker = () => nats.connect({ maxBytes: MAX_BYTES, ...options });
    const jobs = createJobs({ broker, queues: [work], log() {} });
    return Object.assign(jobs, { [Symbol.asyncDispose]: () => jobs.close() });
  }

  /** Enqueues this many jobs, or else as many as fit. Returns their ids. */
  async function fill(jobs, work, bytes, count = Infinity, options = {}) {
    const ids = [];
    try {
      while (ids.length < count) ids.push((await jobs.enqueue(work, bodyOf(bytes), options)).id);
    } catch (error) {
      expect([error.message, count]).toEqual([expect.stringContaining("is full"), Infinity]);
    }
    return ids;
  }

  const untilCount = (jobs, work, state, count) =>
    eventually(
      () => jobs.counts(work),
      (counts) => counts[state] === count && counts.running === 0,
    );

  test.each([
    { name: "each fail once", fails: 1 },
    { name: "each fail twice", fails: 2 },
    { name: "fail the first of two attempts", fails: 1, options: { maxAttempts: 2 } },
    { name: "all wait for a retry", fails: 1, count: 98, options: { backoff: () => 3_000 } },
    { name: "have records and each fail twice", fails: 2, bytes: 10, broker: { index: true } },
  ])("small jobs that $name end", async ({ fails, bytes = 500, count, options, broker }) => {
    const attempts = new Map();
    const work = queue(nats.name()).handle(
      ({ id, attempt }) => {
        attempts.set(id, [...(attempts.get(id) ?? []), attempt]);
        if (attempt <= fails) throw new Error(DOWN);
      },
      { ...OPTIONS, ...options },
    );
    await using jobs = appOf(work, broker);
    const ids = await fill(jobs, work, bytes, count);
    await jobs.start();
    await untilEmpty(jobs, work.name);
    expect(ids.length).toBeGreaterThan(90);
    expect(ids.map((id) => attempts.get(id))).toEqual(ids.map(() => [1, 2, 3].slice(0, fails + 1)));
  });

  test.each([
    { name: "a job with room", bytes: 10, count: 5 },
    { name: "a large job in a full queue", bytes: 10_000 },
  ])("the retry of $name shows its error", async ({ bytes, count }) => {
    const work = queue(nats.name()).handle(() => Promise.reject(new Error(DOWN)), LATER);
    await using jobs = appOf(work);
    const ids = await fill(jobs, work, bytes, count);
    await jobs.start();
    await untilCount(jobs, work, "delayed", ids.length);
    for (const id of ids) expect((await jobs.find(work, id)).failure.message).toContain(DOWN.trim());
  });

  test("a retry without its error keeps its progress", async () => {
    const work = queue(nats.name()).handle(async (job) => {
      await job.progress(50);
      if (job.attempt === 1) throw new Error(DOWN);
    }, LATER);
    await using jobs = appOf(work);
    const ids = await fill(jobs, work, 10, 200);
    await jobs.start();
    await untilCount(jobs, work, "delayed", ids.length);
    const found = await Promise.all(ids.map((id) => jobs.find(work, id)));
    expect(found.some(({ failure }) => failure === undefined)).toBe(true);
    expect(found.map(({ progress }) => progress)).toEqual(ids.map(() => 50));
    expect(await jobs.retryNow(work)).toMatchObject({ changed: ids.length });
    await untilEmpty(jobs, work.name);
  });

  test.each([
    { name: "tiny retries without their errors", bytes: 10, count: 300 },
    { name: "retries whose copies do not all fit beside them", bytes: 4_000 },
  ])("retryNow runs $name", async ({ bytes, count }) => {
    const work = queue(nats.name()).handle(({ attempt }) => {
      if (attempt === 1) throw new Error(DOWN);
    }, LATER);
    await using jobs = appOf(work);
    const { length } = await fill(jobs, work, bytes, count);
    await jobs.start();
    await untilCount(jobs, work, "delayed", length);
    expect(await jobs.retryNow(work)).toMatchObject({ changed: length });
    await untilEmpty(jobs, work.name);
  });

  test.each([
    ["retryNow", (jobs, work) => jobs.retryNow(work)],
    ["runNow", (jobs, work) => jobs.runNow(work, "mail")],
  ])("%s works in a queue that producers have filled since", async (_, wake) => {
    const attempts = [];
    const work = queue(nats.name()).handle(({ attempt }) => {
      if (attempts.push(attempt) === 1) throw new Error(DOWN);
    }, LATER);
    await using jobs = appOf(work);
    await fill(jobs, work, 2_000, 1, { id: "mail" });
    await jobs.drain();
    await fill(jobs, work, 500, Infinity, { delay: "2h" });
    await wake(jobs, work);
    await jobs.drain();
    expect(attempts).toEqual([1, 2]);
  });

  test("a free retry without its error is still a retry, and a redriven job still cannot expire", async () => {
    const calls = new Map();
    const work = queue(nats.name()).handle((job) => {
      calls.set(job.id, (calls.get(job.id) ?? 0) + 1);
      if (calls.get(job.id) === 1) throw new PermanentError(DOWN.repeat(10));
      if (calls.get(job.id) === 2) job.retry({ free: true, delay: "1h" });
    }, OPTIONS);
    await using jobs = appOf(work);
    await fill(jobs, work, 10, 1, { expires: "1h" });
    await jobs.drain();
    await jobs.redrive(work);
    await fill(jobs, work, 500, Infinity, { delay: "2h" });
    await jobs.drain();
    const [retry] = await (await nats.open(work.name)).peek("delayed", 1);
    expect(readSaved(retry.saved)).toEqual({ version: expect.any(Number), wasDead: true, failures: [] });
    expect(await jobs.retryNow(work)).toMatchObject({ changed: 1 });
    await jobs.drain();
    expect([...calls.values()]).toEqual([3]);
  });
});
