/** In a cluster, a claim that ends early leaves its pull at the server, where that gets the next job. */
import { afterAll, afterEach, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { put } from "../../../adapters/conformance/steps.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { NatsCluster } from "../../support/nats_cluster.ts";
import { LONG } from "../../support/nats_fixture.ts";
import { tapped } from "../../support/nats_tap.ts";
import { until } from "../../support/until.ts";

setDefaultTimeout(120_000);

let cluster: NatsCluster;
const brokers: NatsBroker[] = [];
beforeAll(async () => {
  cluster = await NatsCluster.start();
});
afterEach(() => Promise.all(brokers.splice(0).map((broker) => broker.close())));
afterAll(() => cluster?.stop(), 120_000);

/** Enqueues a job while a claim waits beside a left pull. The messages that match `lost` never arrive. */
async function claimBesideLeftPull(name: string, lost = /^$/) {
  let sent = "";
  const openWebSocket = (url: string) => {
    const socket = tapped((text) => (sent += text))(url);
    const send = socket.send;
    socket.send = (data) =>
      send(Buffer.from(Buffer.from(data).toString("latin1").replace(lost, ""), "latin1"));
    return socket;
  };
  const broker = new NatsBroker({ url: cluster.urls, openWebSocket });
  brokers.push(broker);
  const queue = broker.queue(name, LONG);
  await queue.open();
  const claim = (leaseId, waitMs, signal?) => queue.claim({ leaseId, max: 1, waitMs, signal });
  await claim("setup", 0);
  const stop = new AbortController();
  const first = claim("first", 3_000, stop.signal);
  await until("a pull waits", () => /"expires":\d{10}/.test(sent));
  stop.abort();
  await first;
  const second = claim("second", 3_000);
  await put(queue, "a");
  return { deliveries: (await second).deliveries, sent: () => sent };
}

test("the next claim gets that job without a copy, and with a lease that begins after the claim", async () => {
  const { deliveries, sent } = await claimBesideLeftPull("inherited");
  expect(deliveries).toMatchObject([{ id: "a", attempt: 1 }]);
  expect(sent()).not.toContain("PUB eddy.jobs.inherited.returned");
  expect(sent()).toContain("+WPI");
});

test("the job is released if that renewal gets no reply", async () => {
  const { sent } = await claimBesideLeftPull("unrenewed", /PUB \S+ \S+ 4\r\n\+WPI\r\n/);
  await until("the job is released", () => sent().includes("PUB eddy.jobs.unrenewed.returned"));
  expect(sent()).not.toContain("+WPI");
});
