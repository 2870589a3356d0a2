// needs: nats
/** The counts of done jobs have all jobs that were done, and no others. */
import { expect, test } from "bun:test";
import { queue } from "../../../runtimes/app/mod.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { until } from "../../support/until.ts";
import { apiApp } from "./api_app.ts";

const nats = natsForFile();
const orders = queue("orders").workflow((run) => run.waitFor("paid"));

async function chartedDone(app) {
  const [{ done }] = (await app.get("history")).queues;
  return done.reduce((sum, count) => sum + count, 0);
}

/** Of four runs, two are cancelled, one expires, and one is done. */
async function endRuns({ jobs }) {
  for (const id of ["a", "b", "c"]) await jobs.enqueue(orders, null, { id });
  await jobs.enqueue(orders, null, { id: "d", expires: 1 });
  for (const id of ["a", "b"]) await jobs.cancel(orders, id);
  await jobs.signal(orders, "c", "paid");
  await Bun.sleep(5);
}

test("a drain counts cancelled and expired runs as such", async () => {
  await using app = apiApp({ queues: [orders] });
  await endRuns(app);
  expect(await app.drain()).toMatchObject({ acked: 2, expired: 1, cancelled: 2 });
  expect(await chartedDone(app)).toBe(1);
  expect(await app.metrics()).toContain('eddy_queue_acked_total{queue="orders"} 1\n');
});

test("so does a worker", async () => {
  await using app = apiApp({ queues: [orders] });
  await endRuns(app);
  const worker = await app.jobs.start();
  await until("all have ended", () => worker.stats().some(({ acked, cancelled }) => acked + cancelled === 4));
  expect(await chartedDone(app)).toBe(1);
  expect(await app.metrics()).toContain('eddy_cancelled_total{queue="orders"} 2\n');
});

test("without a stored history, the chart has the jobs from before the first request", async () => {
  const mails = queue(nats.name()).handle(() => {});
  await using app = apiApp({ queues: [mails], broker: () => nats.connect() });
  const worker = await app.jobs.start();
  await app.jobs.enqueueMany(mails, Array(40).fill({ body: "hello" }));
  await until("all are done", () => worker.stats()[0].acked === 40);
  expect(await chartedDone(app)).toBe(40);
});
