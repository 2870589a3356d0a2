/** Jobs keep their places in their key's line. */
import { describe, expect, test } from "bun:test";
import { queue } from "../../../../runtimes/app/mod.ts";
import { natsForFile } from "../../../support/nats_fixture.ts";
import { until } from "../../../support/until.ts";
import { cronOf, fill, meteredApp } from "../metered_app.ts";

const ORDERED = { limits: { perKey: { ordered: true } } };

describe.each(["2.10", "newest"])("nats-server %s", (version) => {
  const nats = natsForFile(undefined, { version });

  function setUp(options) {
    const ran = [];
    const work = queue(nats.name()).handle((job) => void ran.push(job.body), options);
    const { jobs } = meteredApp(nats);
    const untilDue = () => until("all jobs are due", async () => (await jobs.counts(work)).delayed === 0);
    return { ran, work, jobs, untilDue };
  }

  test("the first jobs of a paused key without a limit hold back its backlog", async () => {
    const { ran, work, jobs } = setUp({});
    await fill(jobs, work, 40, (n) => ({ body: n, key: "a" }));
    await jobs.pauseKey(work, "a");
    await cronOf(nats, [work], { maxWait: 0 });
    expect(ran).toEqual([]);
    expect((await jobs.counts(work)).delayed).toBeWithin(1, 20);

    await jobs.resumeKey(work, "a");
    await cronOf(nats, [work]);
    expect(ran).toHaveLength(40);
  });

  test.each([0, 5])("with a delay of %d ms, no job passes one whose id a cancel has freed", async (delay) => {
    const { ran, work, jobs, untilDue } = setUp(ORDERED);
    await jobs.enqueue(work, "cancelled", { id: "j1", key: "a" });
    await jobs.cancel(work, "j1");
    await fill(jobs, work, 3, (n) => ({ body: n, id: `j${n}`, key: "a", delay }));
    await untilDue();
    await cronOf(nats, [work]);
    expect(ran).toEqual([0, 1, 2]);
  });

  test("`runNow` does not move a job that is due already", async () => {
    const { ran, work, jobs, untilDue } = setUp(ORDERED);
    await fill(jobs, work, 3, (n) => ({ body: n, id: `j${n}`, key: "a", delay: 1 + n }));
    await untilDue();
    expect(await jobs.runNow(work, "j2")).toBe("ready");
    await cronOf(nats, [work]);
    expect(ran).toEqual([0, 1, 2]);
  });
});
