/**
 * Tests users without some of the permissions that a worker needs. The missing permission is named, and no
 * job runs repeatedly because of it.
 */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { ACK, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import type { BrokerQueue } from "../../../src/broker.ts";
import { BrokerError, BrokerRefusedError } from "../../../src/errors.ts";
import { LONG } from "../../support/nats_fixture.ts";
import { type NatsServer, startNats } from "../../support/nats_server.ts";

const FORBIDDEN = {
  acks: ["publish", "$JS.ACK.>"],
  pulls: ["publish", "$JS.API.CONSUMER.MSG.NEXT.>"],
  inboxes: ["subscribe", "_INBOX.>"],
  news: ["subscribe", "eddy.news.>"],
  removals: ["publish", "$JS.API.STREAM.MSG.DELETE.>"],
  makers: ["publish", "$JS.API.STREAM.CREATE.>"],
} as const;

let server: NatsServer;
beforeAll(async () => {
  const users = Object.entries(FORBIDDEN).map(
    ([user, [what, subject]]) =>
      `{ user: "${user}", password: "p", permissions: { ${what}: { deny: ["${subject}"] } } }`,
  );
  server = await startNats({
    config: `authorization { users: [ { user: "all", password: "p" }, ${users} ] }`,
  });
});
afterAll(() => server.stop());

async function withQueues(
  user: string,
  act: (queue: BrokerQueue, broker: NatsBroker) => Promise<void>,
): Promise<void> {
  const all = new NatsBroker({ url: server.url, user: "all", password: "p" });
  // A missing permission is remembered for this long.
  const broker = new NatsBroker({ url: server.url, user, password: "p", reconnectMaxMs: 600_000 });
  try {
    const queue = all.queue(user, LONG);
    await queue.open();
    await put(queue, "a", "b");
    await act(broker.queue(user, LONG), broker);
  } finally {
    await broker.close();
    await all.close();
  }
}

/** A connection ends after two refusals. Requests on it must not get the library's own error. */
test("to remove messages: claims with delayed jobs throw only the port's errors", async () => {
  await withQueues("removals", async (queue) => {
    await queue.open();
    await queue.enqueue("delayed", [job("c", { delayMs: 1 }), job("d", { delayMs: 1 })]);
    for (let claims = 0; claims < 4; claims++) {
      const error = await take(queue, 1).then(
        () => undefined,
        (thrown: unknown) => thrown,
      );
      if (error !== undefined) expect(error).toBeInstanceOf(BrokerError);
    }
  });
});

async function refusal(verb: Promise<unknown>): Promise<string> {
  const error = await verb.then(
    () => undefined,
    (thrown: unknown) => thrown,
  );
  expect(error).toBeInstanceOf(BrokerRefusedError);
  return (error as Error).message;
}

test("to ack: the settlement and the next claim say so, and no job runs repeatedly", async () => {
  const words =
    "The server does not permit this user to publish $JS.ACK.EDDY_JOBS_acks.eddy_normal.>. Give it that permission";
  await withQueues("acks", async (queue) => {
    await queue.open();
    expect(await refusal(settle(queue, await take(queue, 1), ACK))).toBe(words);
    expect(await refusal(take(queue, 1))).toBe(words);
  });
});

test("to pull: the claim says so, and does not report an empty queue", async () => {
  await withQueues("pulls", async (queue) => {
    await queue.open();
    expect(await refusal(take(queue))).toContain(
      "publish $JS.API.CONSUMER.MSG.NEXT.EDDY_JOBS_pulls.eddy_normal.",
    );
  });
});

test("for inboxes: opening says so, and the client does not keep reconnecting", async () => {
  await withQueues("inboxes", async (queue, broker) => {
    const words = "The server does not permit this user to subscribe to _INBOX.>. Give it that permission";
    expect(await refusal(queue.open())).toBe(words);
    expect(await refusal(queue.open())).toBe(words);
    expect(broker.requests).toBe(1);
  });
});

test("for notifications: the claim says so", async () => {
  await withQueues("news", async (queue) => {
    await queue.open();
    expect(await refusal(take(queue))).toContain("subscribe to eddy.news.news.>.");
  });
});

test("to create a queue: the error says that the queue is missing and what would help", async () => {
  const broker = new NatsBroker({ url: server.url, user: "makers", password: "p" });
  try {
    const said = await refusal(broker.queue("absent", LONG).open());
    expect(said).toStartWith("Cannot open queue absent: the server has no stream EDDY_");
    expect(said).toContain("does not permit this user to publish $JS.API.STREAM.CREATE.EDDY_");
  } finally {
    await broker.close();
  }
});
