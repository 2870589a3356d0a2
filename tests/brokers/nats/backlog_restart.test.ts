/** After a restart, the server counts an unrenewed lease from when its message was stored. */
import { afterEach, describe, expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { tapped } from "../../support/nats_tap.ts";
import { sized } from "../../support/sized.ts";
import { until } from "../../support/until.ts";
import { untilEmpty } from "./keys/apps.ts";

/** Its usual renewal, after a third, comes later than the restarted server's check, which takes up to 1.5 s. */
const LEASE_MS = 15_000;
const BODIES = ["a", "b", "c", "d"];

const apps = [];
afterEach(() => Promise.all(apps.splice(0).map((app) => app.close())));

describe.each(sized(["newest"], ["2.10", "newest"]))("nats-server %s", (version) => {
  const nats = natsForFile(undefined, { version });

  /** Returns an app, and the number of renewals that it has sent. */
  function appOf(work) {
    const sent = { renewals: 0 };
    const openWebSocket = tapped((text) => (sent.renewals += text.split("+WPI").length - 1));
    const broker = () => nats.connect({ openWebSocket });
    apps.push(createJobs({ broker, queues: [work], grace: 0, log() {} }));
    return { jobs: apps.at(-1), sent };
  }

  async function filled(work, bodies) {
    const app = appOf(work);
    await app.jobs.enqueueMany(
      work,
      bodies.map((body) => ({ body })),
    );
    return app;
  }

  test("a restart runs no job of a backlog twice, and only slow jobs are renewed for that", async () => {
    const starts = [];
    const gate = Promise.withResolvers();
    const slow = queue("slow").handle(
      async (job) => {
        starts.push(job.body);
        await gate.promise;
      },
      { lease: LEASE_MS, concurrency: 4 },
    );
    const quick = queue("quick").handle(() => {}, { lease: LEASE_MS });
    const one = await filled(slow, BODIES);
    const other = await filled(quick, ["a"]);
    await Bun.sleep(LEASE_MS);

    expect(await other.jobs.drain()).toMatchObject({ acked: 1 });
    expect(other.sent.renewals).toBe(0);

    await one.jobs.start();
    await until("all jobs run", () => starts.length === BODIES.length);
    await appOf(slow).jobs.start();
    await Bun.sleep(1_000);
    await nats.server.shutDown();
    await nats.server.restart();
    await Bun.sleep(LEASE_MS / 3);
    expect(starts.toSorted()).toEqual(BODIES);
    gate.resolve();
    expect(await untilEmpty(one.jobs, "slow")).toMatchObject({ failed: 0 });
  }, 120_000);

  test("a job that has waited for half of its lease is renewed early", async () => {
    // The handler ends before the usual renewal.
    const work = queue("waited").handle(() => Bun.sleep(2_000), { lease: 10_000 });
    const { jobs, sent } = await filled(work, ["a"]);
    await Bun.sleep(5_000);
    expect(await jobs.drain()).toMatchObject({ acked: 1 });
    expect(sent.renewals).toBeGreaterThan(0);
  });

  test("a new job is not renewed early", async () => {
    const work = queue("new").handle(() => Bun.sleep(1_000), { lease: "10m" });
    const { jobs, sent } = await filled(work, ["a"]);
    expect(await jobs.drain()).toMatchObject({ acked: 1 });
    expect(sent.renewals).toBe(0);
  });
});
