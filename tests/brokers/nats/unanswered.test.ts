/** Tests a pull to which the server never responds. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { ids, idsOf, put, take } from "../../../adapters/conformance/steps.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { bunPlatform } from "../../../runtimes/platform/bun.ts";
import { type NatsServer, startNats } from "../../support/nats_server.ts";

const PULL = /PUB \$JS\.API\.CONSUMER\.MSG\.NEXT[^\r]*\r\n[^\r]*\r\n/;

let server: NatsServer;
beforeAll(async () => {
  server = await startNats();
});
afterAll(() => server.stop());

test("the pull is sent again, long before the claim's deadline", async () => {
  let swallowed = 0;
  let sent = 0;
  const broker = new NatsBroker({
    url: server.url,
    openWebSocket(url) {
      const socket = bunPlatform().openWebSocket(url);
      const send = socket.send.bind(socket);
      socket.send = (data) => {
        const text = Buffer.from(data as Uint8Array<ArrayBuffer>).toString("latin1");
        if (!PULL.test(text)) return send(data);
        if (swallowed > 0) sent += 1;
        // The very first pull is lost.
        send(swallowed === 0 ? Buffer.from(text.replace(PULL, ""), "latin1") : data);
        swallowed += 1;
      };
      return socket;
    },
  });
  const queue = broker.queue("unanswered", {
    leaseMs: 3_600_000,
    // Longer than the test may take, so a claim that waits for this timeout fails the test.
    requestTimeoutMs: 600_000,
    dedupeWindowMs: 60_000,
  });
  await queue.open();
  await put(queue, ...idsOf("a", 3));
  expect(ids(await take(queue))).toEqual(["a1", "a2", "a3"]);
  expect([swallowed, sent]).toEqual([2, 1]);
  await broker.close();
});
