/** A server's `max_request_batch` shows only in consumers, which a new queue lacks when its worker opens it. */
import { describe, expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { untilEmpty } from "./keys/apps.ts";

const MAX_BATCH = 50;
const PRIORITIES = ["normal", "high", "low"];

describe.each(["2.10", "newest"])("nats-server %s", (version) => {
  const nats = natsForFile(undefined, { version, maxRequestBatch: MAX_BATCH });

  function newApp() {
    const [ran, errors] = [[], []];
    const work = queue(nats.name()).handle(({ body }) => void ran.push(body), { concurrency: 100 });
    const jobs = createJobs({
      broker: () => nats.connect(),
      queues: [work],
      onError: (error) => void errors.push(error.message),
      log() {},
    });
    const add = (priorities) =>
      jobs.enqueueMany(
        work,
        Array.from({ length: 600 }, (_, body) => ({ body, priority: PRIORITIES[body % priorities] })),
      );
    const seen = () => ({ ran: ran.length, errors });
    return { jobs, work, add, seen, [Symbol.asyncDispose]: () => jobs.close() };
  }
  const ALL_RAN = { ran: 600, errors: [] };

  test.each([1, 3])(
    "the first worker runs the jobs of %d priorities that its app enqueues",
    async (levels) => {
      await using app = newApp();
      await app.jobs.start();
      await untilEmpty(app.jobs, app.work.name);
      await app.add(levels);
      await untilEmpty(app.jobs, app.work.name);
      expect(app.seen()).toEqual(ALL_RAN);
    },
  );

  test("the first drain empties the queue", async () => {
    await using app = newApp();
    await app.add(1);
    await app.jobs.drain();
    expect(app.seen()).toEqual(ALL_RAN);
  });

  test("the limit splits no batch of the first worker", async () => {
    const sizes = [];
    const options = { batchSize: 20, concurrency: 4 };
    const work = queue(nats.name()).handleBatch((batch) => void sizes.push(batch.length), options);
    const jobs = createJobs({ broker: () => nats.connect(), queues: [work], log() {} });
    await using _ = { [Symbol.asyncDispose]: () => jobs.close() };
    await jobs.enqueueMany(work, Array(240).fill({ body: null }));
    await jobs.start();
    await untilEmpty(jobs, work.name);
    expect(sizes).toEqual(Array(12).fill(20));
  });
});
