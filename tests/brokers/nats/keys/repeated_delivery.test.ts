/** A running job of a key stays with its worker when the server repeats its delivery. */
import { expect, test } from "bun:test";
import { queue } from "../../../../runtimes/app/mod.ts";
import { natsForFile } from "../../../support/nats_fixture.ts";
import { until } from "../../../support/until.ts";
import { appOn } from "./apps.ts";

const nats = natsForFile();

async function setUp() {
  const starts = [];
  const gate = Promise.withResolvers();
  const work = queue(nats.name()).handle(
    async (job) => {
      if (starts.push(job.body) === 1) await gate.promise;
    },
    { concurrency: 1, prefetch: 1, limits: { perKey: { running: 1 } }, keyOptional: true },
  );
  const [one, other] = [appOn(nats.connect(), work), appOn(nats.connect(), work)];
  const consumer = `EDDY_JOBS_${work.name}.eddy_normal`;
  const once = { noMux: true, timeout: 10_000 };
  let draining: Promise<unknown>;
  await one.drain();
  return {
    consumer,
    enqueue: (body, options) => one.enqueue(work, body, options),
    cancel: (id) => one.cancel(work, id),
    pull: () => nats.operator.nc.request(`$JS.API.CONSUMER.MSG.NEXT.${consumer}`, '{"batch":1}', once),
    async start() {
      draining = one.drain({ budget: { maxJobs: 1 } });
      await until("the job runs", () => starts.length > 0);
    },
    /** Lets another drain get the job, as the consumer's last delivery. */
    async finish(deliveries) {
      await other.drain();
      expect((await nats.operator.api(`CONSUMER.INFO.${consumer}`)).delivered.consumer_seq).toBe(deliveries);
      expect(starts).toEqual(["keyed"]);
      gate.resolve();
      expect(await draining).toMatchObject({ acked: 1 });
      await Promise.all([one.close(), other.close()]);
    },
  };
}

const nak = ({ reply }) => nats.operator.publish(reply, "-NAK");

test("a consumer that has lost its state repeats a redelivery", async () => {
  const { consumer, enqueue, pull, start, finish } = await setUp();
  await enqueue("keyed", { key: "a" });
  await nak(await pull());
  await start();
  const { stream_name, config } = await nats.operator.api(`CONSUMER.INFO.${consumer}`);
  await nats.operator.api(`CONSUMER.DELETE.${consumer}`);
  await nats.operator.api(`CONSUMER.DURABLE.CREATE.${consumer}`, { stream_name, config });
  await nak(await pull());
  await finish(2);
});

test.each(["running", "cancelled"])(
  "a %s job keeps its turn if its lease ends early at the server",
  async (state) => {
    const { enqueue, cancel, pull, start, finish } = await setUp();
    const { id } = await enqueue("keyed", { key: "a" });
    await enqueue("next", { key: "a" });
    const first = await pull();
    await nak(first);
    await start();
    if (state === "cancelled") await cancel(id);
    await nak(first);
    await finish(3);
  },
);
