/** An enqueue with a new id reads the state, stores the job, and writes its record. A cluster catches up first. */
import { afterAll, expect, test } from "bun:test";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { NatsCluster } from "../../support/nats_cluster.ts";
import { startNats } from "../../support/nats_server.ts";
import { RoundTrips } from "../../support/round_trips.ts";

const trips = new RoundTrips();
afterAll(() => trips[Symbol.dispose]());

test.each([
  ["one server", startNats, 3],
  ["a cluster", () => NatsCluster.start(), 4],
])(
  "the round trips of enqueues on %s",
  async (_, start, withId) => {
    await using stack = new AsyncDisposableStack();
    const server = stack.adopt(await start(), (one) => one.stop());
    const broker = () =>
      new NatsBroker({ url: server.urls ?? server.url, openWebSocket: trips.openWebSocket });
    const jobs = stack.adopt(createJobs({ broker, log() {} }), (one) => one.close());
    const mails = queue("mails");
    const hundred = (name) => Array.from({ length: 100 }, (_, n) => ({ body: n, id: `${name}-${n}` }));
    await jobs.enqueueMany(mails, hundred("first"));

    expect(await trips.of(() => jobs.enqueue(mails, 1))).toBe(1);
    expect(await trips.of(() => jobs.enqueue(mails, 1, { id: "a" }))).toBe(withId);
    expect(await trips.of(() => jobs.enqueueMany(mails, hundred("second")))).toBe(withId);
  },
  120_000,
);
