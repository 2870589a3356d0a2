// needs: nats
/**
 * When nats-server fails to deliver a message, it can subtract it twice from its consumer's count. It then
 * tells a pull that does not wait that the consumer is empty, while the last jobs are still there.
 */
import { describe, expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { sized } from "../../support/sized.ts";
import { until } from "../../support/until.ts";

const JOBS = 60;

describe.each(sized(["2.10"], ["2.10", "newest"]))("after failed deliveries on nats-server %s", (version) => {
  const nats = natsForFile(undefined, { version });

  /** Pulls several messages with a subscription that ends after the first, like a client that dies. */
  async function failDeliveries(stream, consumer) {
    const { nc } = nats.operator;
    const received = [];
    do {
      const inbox = `dying.${crypto.randomUUID()}`;
      const subscription = nc.subscribe(inbox, { max: 1 });
      nc.publish(`$JS.API.CONSUMER.MSG.NEXT.${stream}.${consumer}`, '{"batch":20}', { reply: inbox });
      for await (const message of subscription) received.push(message);
    } while ((await nats.operator.consumer(stream, consumer)).num_ack_pending === received.length);
    for (const message of received) await nc.request(message.reply, "-NAK");
  }

  async function miscountedApp(priority) {
    const ran = [];
    const mails = queue(nats.name()).handle(({ body }) => void ran.push(body), { prefetch: 1 });
    const jobs = createJobs({ broker: () => nats.connect(), queues: [mails], log() {} });
    // This creates the consumer.
    await jobs.enqueue(mails, "first", { priority });
    await jobs.drain();
    ran.length = 0;
    const bodies = Array.from({ length: JOBS }, (_, index) => index);
    await jobs.enqueueMany(
      mails,
      bodies.map((body) => ({ body, priority })),
    );
    await jobs.close();
    await failDeliveries(`EDDY_JOBS_${mails.name}`, `eddy_${priority}`);
    const next = createJobs({ broker: () => nats.connect(), queues: [mails], log() {} });
    return {
      jobs: next,
      ran,
      expectEachRanOnce: () => expect(ran.toSorted((a, b) => a - b)).toEqual(bodies),
      [Symbol.asyncDispose]: () => next.close(),
    };
  }

  describe.each(["normal", "high", "low"])("with %s priority", (priority) => {
    test("a drain runs every job", async () => {
      await using app = await miscountedApp(priority);
      expect(await app.jobs.drain()).toMatchObject({ stopped: "empty", acked: JOBS, left: 0 });
      app.expectEachRanOnce();
    }, 60_000);

    test("a worker runs every job", async () => {
      await using app = await miscountedApp(priority);
      await app.jobs.start();
      await until("all jobs have run", () => app.ran.length >= JOBS);
      app.expectEachRanOnce();
    }, 120_000);
  });
});
