/** If no pull can take a redelivery, nats-server 2.9 steps back, and delivers its newest job as new again. */
import { expect, test } from "bun:test";
import { queue } from "../../../../runtimes/app/mod.ts";
import { natsForFile } from "../../../support/nats_fixture.ts";
import { until } from "../../../support/until.ts";
import { appOn } from "./apps.ts";

const nats = natsForFile(undefined, { version: "2.9" });

test("a running job of a key stays with its worker when the server delivers it again", async () => {
  const starts = [];
  const gate = Promise.withResolvers();
  const work = queue(nats.name()).handle(
    async (job) => {
      if (starts.push(job.body) === 1) await gate.promise;
    },
    { concurrency: 1, prefetch: 1, limits: { perKey: { running: 1 } } },
  );
  const [one, other] = [appOn(nats.connect(), work), appOn(nats.connect(), work)];
  const [stream, consumer] = [`EDDY_JOBS_${work.name}`, "eddy_normal"];
  const pull = (request) =>
    nats.operator.nc.request(`$JS.API.CONSUMER.MSG.NEXT.${stream}.${consumer}`, JSON.stringify(request), {
      noMux: true,
      timeout: 10_000,
    });
  await one.drain();
  await one.enqueue(work, "of a crashed worker");
  const { reply } = await pull({ batch: 1 });
  await one.enqueue(work, "keyed", { key: "a" });
  const draining = one.drain({ budget: { maxJobs: 1 } });
  await until("the job runs", () => starts.length > 0);

  await nats.operator.publish(reply, "-NAK");
  await pull({ batch: 1, max_bytes: 1 });
  await other.drain();
  expect((await nats.operator.consumer(stream, consumer)).delivered.consumer_seq).toBe(3);
  expect(starts).toEqual(["keyed"]);
  gate.resolve();
  expect(await draining).toMatchObject({ acked: 1 });
  await Promise.all([one.close(), other.close()]);
});
