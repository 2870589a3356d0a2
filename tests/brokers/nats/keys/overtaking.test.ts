/** A job that has to be sent twice keeps its place among the jobs of its key. */
import { expect, test } from "bun:test";
import { queue } from "../../../../runtimes/app/mod.ts";
import { farAway } from "../../../hosts/busy/distance.ts";
import { eventually } from "../../../support/eventually.ts";
import { NatsCluster } from "../../../support/nats_cluster.ts";
import { natsForFile } from "../../../support/nats_fixture.ts";
import { losing, UNCOMMITTED } from "../../../support/nats_tap.ts";
import { appOn, insist } from "./apps.ts";

const ORDERED = { limits: { perKey: { ordered: true } } };
const nats = natsForFile();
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

test("after a cluster has dropped it", async () => {
  await using stack = new AsyncDisposableStack();
  const cluster = stack.adopt(await NatsCluster.start("newest"), (one) => one.stop());
  stack.defer(() => nats.closeAll());
  const ran = [];
  const work = queue("work").handle(({ body }) => void ran.push(body), ORDERED);
  const worker = appOn(nats.connect({ url: cluster.urls }), work);
  await insist(() => worker.drain());
  let sent = 0;
  const openWebSocket = losing((subject) => subject.endsWith(".line") && sent++ % 3 === 0, UNCOMMITTED);
  const producer = appOn(nats.connect({ url: cluster.urls, openWebSocket }));
  await producer.enqueueMany(work, jobsOf(0, 1, 2, 3, 4));
  await eventually(
    () => insist(() => worker.drain()),
    () => ran.length >= 5,
  );
  expect(ran).toEqual([0, 1, 2, 3, 4]);

  // A round trip for each of these jobs would take longer than all tries of their calls.
  const distant = appOn(nats.connect({ url: await farAway(cluster.urls[0], stack, 100) }));
  const many = Array.from({ length: 200 }, (_, body) => ({ body, key: "a" }));
  await distant.enqueueMany(work, many);
  await Promise.all(many.map(({ body }) => distant.enqueue(work, body, { key: `k${body}` })));
  await eventually(
    () => worker.counts(work),
    ({ ready }) => ready === 400,
  );
}, 120_000);
