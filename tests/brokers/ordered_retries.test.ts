// needs: redis, postgres, nats
/** A retry under strict order waits for its key's rate once, on every broker. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { createJobs, queue } from "../../runtimes/app/mod.ts";
import { eventually } from "../support/eventually.ts";
import { until } from "../support/until.ts";
import { STORES } from "../support/workflow_stores.ts";

const HOUR_MS = 3_600_000;

function fail() {
  throw new Error("Status 429");
}

describe.each(["sqlite", "redis", "postgres", "nats"])("%s", (name) => {
  let store = null;
  beforeAll(async () => {
    store = await STORES[name]();
  });
  afterAll(() => store.stop());

  const optionsOf = (per) => ({
    limits: { perKey: { ordered: true, rate: { jobs: 1, per } } },
    backoff: () => 300,
  });

  async function started(work) {
    const jobs = createJobs({ queues: [work], broker: () => store.connect(), log() {} });
    await jobs.start();
    await jobs.enqueue(work, null, { id: "a", key: "k" });
    return { jobs, [Symbol.asyncDispose]: () => jobs.close() };
  }

  test.each([
    ["job", (call) => queue("jobs").handle(call, optionsOf("1 day"))],
    ["step", (call) => queue("runs").workflow((run) => run.step("call", call), optionsOf("1 day"))],
  ])("the retry of a %s is due one interval after its start", async (_, handlerOf) => {
    const starts = [];
    const work = handlerOf(() => fail(starts.push(Date.now())));
    await using app = await started(work);
    const { dueAt } = await eventually(
      () => app.jobs.find(work, "a"),
      (job) => job?.state === "dead" || job?.dueAt > Date.now() + HOUR_MS,
    );
    expect([starts.length, Math.round((dueAt - starts[0]) / HOUR_MS)]).toEqual([1, 24]);
  });

  test("the key's next job follows the retry", async () => {
    const seen = [];
    const work = queue("order").handle(({ id }) => seen.push(id) === 1 && fail(), optionsOf(500));
    await using app = await started(work);
    await app.jobs.enqueue(work, null, { id: "b", key: "k" });
    await until("both have run", () => seen.length === 3);
    expect(seen).toEqual(["a", "a", "b"]);
  });
});
