/** A cancel by key takes a few requests for each page of jobs. */
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { redisForFile } from "../../support/redis_fixture.ts";
import { sized } from "../../support/sized.ts";

const redis = redisForFile();
const JOBS = sized(2_000, 20_000);

const LIMITS = {
  "no limit": {},
  "a limit": { perKey: { running: 2 } },
  order: { perKey: { ordered: true } },
};
const CASES = Object.keys(LIMITS).flatMap((limits) =>
  ["ready", "delayed"].flatMap((state) => ["generated", "own"].map((ids) => [state, ids, limits])),
);

test.each(
  sized(
    CASES.filter((_, at) => at % 3 === 0),
    CASES,
  ),
)(
  "%s jobs with %s ids and %s take at most one request for each 20",
  async (state, ids, limits) => {
    const work = queue<number>(redis.name()).handle(() => {}, { limits: LIMITS[limits] });
    const broker = redis.connect();
    const jobs = createJobs({ broker: () => broker, queues: [work], log() {} });
    await using _ = { [Symbol.asyncDispose]: () => jobs.close() };
    // The rules are stored when a worker opens the queue.
    await jobs.drain({ budget: { maxWait: 0 } });
    const delay = state === "delayed" ? "1h" : 0;
    for (let from = 0; from < JOBS; from += 1_000) {
      const some = Array.from({ length: 1_000 }, (_, n) => from + n);
      await jobs.enqueueMany(
        work,
        some.map((body) => ({ body, key: "acme", delay, ...(ids === "own" && { id: `j${body}` }) })),
      );
    }
    await jobs.enqueue(work, 0, { key: "other", delay });

    const before = broker.requests;
    expect(await jobs.bulk("cancel", { key: "acme" })).toEqual({ changed: JOBS, refused: [] });
    expect(broker.requests - before).toBeLessThanOrEqual(JOBS / 20);
    expect(await jobs.counts(work)).toMatchObject({ ready: 0, delayed: 0, [state]: 1 });
  },
  120_000,
);
