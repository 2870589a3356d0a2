/** The server counts a delivery that breaks on its way. That must not end a job that has never run. */
import { describe, expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { until } from "../../support/until.ts";
import { WebSocketProxy } from "../../support/ws_proxy.ts";

const lease = 1_500;
const BODY = "the-job-itself";

/** An app behind a proxy, and a producer with a connection of its own. */
async function setUp(nats, queues, options = {}) {
  const proxy = await WebSocketProxy.start(nats.server.webSocketPort);
  const quiet = { log: () => {}, onError: () => {} };
  const connect = (url) => createJobs({ broker: () => nats.connect({ url, ...options }), queues, ...quiet });
  const [worker, direct] = [connect(proxy.url), connect(nats.server.url)];
  return {
    proxy,
    worker,
    direct,
    /** Starts the worker, and cuts its connection in so many deliveries of the job. */
    async breakDeliveries(count) {
      const broken = Array.from({ length: count }, () => proxy.truncate("back", BODY));
      await worker.start();
      await Promise.all(broken);
    },
    /** Returns the queue's counts once no job waits or runs. */
    ended: (one) =>
      eventually(
        () => direct.counts(one),
        ({ ready, running, delayed }) => ready + running + delayed === 0,
      ),
    async [Symbol.asyncDispose]() {
      proxy.calm();
      await Promise.all([worker.close(), direct.close()]);
      await proxy.stop();
    },
  };
}

describe("a broken delivery", () => {
  const nats = natsForFile();

  test.each([1, 2, 3])("does not end a job before it has run: maxAttempts %d", async (maxAttempts) => {
    const attempts = [];
    const mails = queue(nats.name()).handle((job) => void attempts.push(job.attempt), { maxAttempts, lease });
    await using app = await setUp(nats, [mails]);
    await app.direct.enqueue(mails, BODY);
    await app.breakDeliveries(maxAttempts);
    expect(await app.ended(mails)).toMatchObject({ failed: 0 });
    // A first delivery that leaves further attempts has no record, so it counts.
    expect(attempts).toEqual([Math.min(2, maxAttempts)]);
  });

  test("ends no job of a batch", async () => {
    const ran = [];
    const handler = (jobs) => void ran.push(...jobs.map(({ body }) => body));
    const mails = queue(nats.name()).handleBatch(handler, { batchSize: 3, maxAttempts: 1, lease });
    await using app = await setUp(nats, [mails]);
    const bodies = [1, 2, 3].map((n) => `${BODY} ${n}`);
    for (const body of bodies) await app.direct.enqueue(mails, body);
    await app.breakDeliveries(1);
    expect(await app.ended(mails)).toMatchObject({ failed: 0 });
    expect(ran.toSorted()).toEqual(bodies);
  });

  test("does not fail a step with one attempt", async () => {
    const ran = [];
    const orders = queue(nats.name()).workflow((run) => run.step("charge", () => void ran.push("charge")), {
      maxAttempts: 1,
      lease,
    });
    await using app = await setUp(nats, [orders]);
    await app.direct.enqueue(orders, BODY);
    await app.breakDeliveries(1);
    expect(await app.ended(orders)).toMatchObject({ failed: 0 });
    expect(ran).toEqual(["charge"]);
  });

  test("does not end a message of a source", async () => {
    const [name, attempts] = [nats.name(), []];
    await nats.operator.api("STREAM.CREATE.ORDERS", { name: "ORDERS", subjects: ["orders"] });
    const config = { durable_name: "eddy", ack_policy: "explicit", ack_wait: lease * 1e6 };
    await nats.operator.api("CONSUMER.DURABLE.CREATE.ORDERS.eddy", { stream_name: "ORDERS", config });
    await nats.operator.publish("orders", JSON.stringify(BODY));
    const orders = queue(name).handle((job) => void attempts.push(job.attempt), { maxAttempts: 1, lease });
    await using app = await setUp(nats, [orders], {
      sources: { [name]: { stream: "ORDERS", consumer: "eddy" } },
    });
    await app.breakDeliveries(1);
    await eventually(
      () => nats.operator.consumer("ORDERS", "eddy"),
      ({ num_ack_pending }) => num_ack_pending === 0,
    );
    expect(attempts).toEqual([1]);
  });
});

const NO_THIRD_STREAM = `no_auth_user: app
  accounts { HOSTED { users: [{ user: app, password: app }], jetstream { max_streams: 2 } } }`;

describe.each([
  ["with a state stream", {}],
  ["without room for a state stream", { config: NO_THIRD_STREAM }],
])("%s", (_, options) => {
  const nats = natsForFile(undefined, options);

  test("a job whose worker vanishes in its only attempt does not run again", async () => {
    let runs = 0;
    const handler = async ({ signal }) => {
      runs += 1;
      app.proxy.refuse(502);
      await until("the lease is lost", () => signal.aborted);
    };
    const mails = queue(nats.name()).handle(handler, { maxAttempts: 1, lease });
    await using app = await setUp(nats, [mails]);
    await app.direct.enqueue(mails, BODY);
    await app.worker.start();
    await until("the job runs", () => runs > 0);
    await app.direct.start();
    expect(await app.ended(mails)).toMatchObject({ failed: 1 });
    expect(runs).toBe(1);
  });
});

describe("on a full server", () => {
  const nats = natsForFile(undefined, { maxFileStore: 2_000_000 });

  test("all accepted jobs with one attempt run", async () => {
    const ran = [];
    let accepted = 0;
    const mails = queue(nats.name()).handle(({ id }) => void ran.push(id), { maxAttempts: 1 });
    await using app = await setUp(nats, [mails]);
    const isAccepted = () =>
      app.direct.enqueue(mails, "x".repeat(50_000)).then(
        () => true,
        () => false,
      );
    while (await isAccepted()) accepted += 1;
    expect(accepted).toBeGreaterThan(10);
    await app.direct.start();
    expect(await app.ended(mails)).toMatchObject({ failed: 0 });
    expect(ran).toHaveLength(accepted);
  });
});
