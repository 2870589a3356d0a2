/** A job that has to be sent twice keeps its place among the jobs of its key. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { createJobs, queue } from "../../../../runtimes/app/mod.ts";
import { farAway } from "../../../hosts/busy/distance.ts";
import { eventually } from "../../../support/eventually.ts";
import { NatsCluster } from "../../../support/nats_cluster.ts";
import { natsForFile } from "../../../support/nats_fixture.ts";
import { losing, UNCOMMITTED } from "../../../support/nats_tap.ts";
import { appOn, insist, untilEmpty } from "./apps.ts";

const ORDERED = { limits: { perKey: { ordered: true } } };
const nats = natsForFile();
const upTo = (count) => [...Array(count).keys()];
const jobsOf = (...bodies) => bodies.map((body) => ({ body, id: `j${body}`, key: "a" }));

test.each(["10m", 0])("after a cancel has freed its id, with a dedupeWindow of %j", async (dedupeWindow) => {
  const ran = [];
  const work = queue(nats.name(), { dedupeWindow }).handle(({ body }) => void ran.push(body), ORDERED);
  const jobs = appOn(nats.connect(), work);
  await jobs.enqueueMany(work, jobsOf(0, 2));
  for (const id of ["j0", "j2"]) await jobs.cancel(work, id);
  await jobs.enqueueMany(work, jobsOf(0, 1, 2, 3));
  await jobs.drain();
  expect(ran).toEqual([0, 1, 2, 3]);
});

describe("after a cluster has dropped it", () => {
  const stack = new AsyncDisposableStack();
  let urls: string[];
  beforeAll(async () => {
    ({ urls } = stack.adopt(await NatsCluster.start(), (one) => one.stop()));
  }, 120_000);
  afterAll(() => stack.disposeAsync());

  /** Returns a queue that a worker has opened, and a function that returns its first `count` bodies to run. */
  async function ordered(name) {
    const ran = [];
    const work = queue(name).handle(({ body }) => void ran.push(body), ORDERED);
    const worker = appOn(nats.connect({ url: urls }), work);
    const drain = () => insist(() => worker.drain());
    await drain();
    const runAll = async (count) => {
      await eventually(
        () => drain().then(() => ran.length),
        (length) => length >= count,
      );
      await untilEmpty(worker, name);
      return ran;
    };
    return { work, worker, runAll };
  }

  /** Returns a broker that loses every third message of a key. */
  async function lossyBroker(roundTripMs) {
    let sent = 0;
    const openWebSocket = losing((subject) => subject.endsWith(".line") && sent++ % 3 === 0, UNCOMMITTED);
    return nats.connect({ url: await farAway(urls[0], stack, roundTripMs), openWebSocket });
  }

  // A round trip for each of these jobs takes more than three tries.
  test("in an enqueueMany that outlasts its timeout", async () => {
    const { work, runAll } = await ordered("long");
    const broker = await lossyBroker(100);
    const producer = createJobs({ broker: () => broker, log() {} });
    const jobs = upTo(64).map((body) => ({ body, key: "a", ...(body % 2 === 0 && { id: `j${body}` }) }));
    const results = await producer.enqueueMany(work, jobs);
    expect(results.filter(({ duplicate }) => !duplicate)).toHaveLength(64);
    expect(await runAll(64)).toEqual(upTo(64));
  }, 180_000);

  test("among follow-up jobs that outlast their verdict's timeout", async () => {
    const { work, worker, runAll } = await ordered("followed");
    let calls = 0;
    const first = queue("first").handle(async (job) => {
      calls += 1;
      await job.enqueueMany(
        work,
        upTo(48).map((body) => ({ body, key: "a" })),
      );
    });
    const distant = appOn(await lossyBroker(100), first);
    await distant.enqueue(first, 1);
    await insist(() => distant.drain());
    await untilEmpty(worker, "first");
    expect(await runAll(48)).toEqual(upTo(48));
    expect(calls).toBe(1);
  }, 180_000);

  test("among follow-up jobs of which one has the id of another key", async () => {
    const { work, worker, runAll } = await ordered("held");
    await worker.enqueue(work, "b", { id: "taken", key: "b" });
    const jobs = upTo(20).map((body) => ({ body, key: "a", ...(body === 19 && { id: "taken" }) }));
    const first = queue("holding").handle((job) => job.enqueueMany(work, jobs));
    const sender = appOn(await lossyBroker(0), first);
    await sender.enqueue(first, 1);
    await insist(() => sender.drain());
    expect(await runAll(20)).toEqual(["b", ...upTo(19)]);
    expect(await worker.counts(work)).toMatchObject({ failed: 1 });
  }, 120_000);

  test("but the calls of other keys do not wait for each other", async () => {
    const { work, worker } = await ordered("many");
    const distant = appOn(nats.connect({ url: await farAway(urls[0], stack, 100) }));
    await Promise.all(upTo(200).map((body) => distant.enqueue(work, body, { key: `k${body}` })));
    await eventually(
      () => worker.counts(work),
      ({ ready }) => ready === 200,
    );
  }, 120_000);
});
