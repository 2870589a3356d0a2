/** In a cluster, a claim that ends early leaves its pull at the server, where that gets the next job. */
import { afterAll, afterEach, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { put } from "../../../adapters/conformance/steps.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { NatsCluster } from "../../support/nats_cluster.ts";
import { LONG } from "../../support/nats_fixture.ts";
import { Operator, tapped } from "../../support/nats_tap.ts";
import { until } from "../../support/until.ts";

setDefaultTimeout(120_000);

let cluster: NatsCluster;
const brokers: NatsBroker[] = [];
beforeAll(async () => {
  cluster = await NatsCluster.start();
});
afterEach(() => Promise.all(brokers.splice(0).map((broker) => broker.close())));
afterAll(() => cluster?.stop());

/** Returns the reply to a claim that waits beside a left pull while a job is enqueued. */
async function claimBesideLeftPull(name: string, openWebSocket) {
  const broker = new NatsBroker({ url: cluster.urls, openWebSocket });
  brokers.push(broker);
  const queue = broker.queue(name, LONG);
  await queue.open();
  const claim = (leaseId, signal?) => queue.claim({ leaseId, max: 1, waitMs: 3_000, signal });
  const stop = new AbortController();
  const first = claim("first", stop.signal);
  await until("a pull waits", async () => (await waitingPulls(name)) > 0);
  stop.abort();
  await first;
  const second = claim("second");
  await put(queue, "a");
  return (await second).deliveries;
}

async function waitingPulls(name: string): Promise<number> {
  const operator = await Operator.connect(cluster.urls[0]);
  const info = await operator.api(`CONSUMER.INFO.EDDY_JOBS_${name}.eddy_normal`);
  await operator.close();
  return info.num_waiting;
}

test("the next claim gets that job without a copy, and with a lease that begins after the claim", async () => {
  let sent = "";
  const deliveries = await claimBesideLeftPull(
    "inherited",
    tapped((text) => (sent += text)),
  );
  expect(deliveries).toMatchObject([{ id: "a", attempt: 1 }]);
  expect(sent).not.toContain("PUB eddy.jobs.inherited.returned");
  expect(sent).toContain("+WPI");
});

test("the job is released if that renewal gets no reply", async () => {
  let sent = "";
  const openWebSocket = (url: string) => {
    const socket = tapped((text) => (sent += text))(url);
    const send = socket.send;
    socket.send = (data) => {
      const text = Buffer.from(data).toString("latin1");
      send(Buffer.from(text.replace(/PUB \S+ \S+ 4\r\n\+WPI\r\n/, ""), "latin1"));
    };
    return socket;
  };
  await claimBesideLeftPull("unrenewed", openWebSocket);
  await until("the job is released", () => sent.includes("PUB eddy.jobs.unrenewed.returned"));
  expect(sent).not.toContain("+WPI");
});
