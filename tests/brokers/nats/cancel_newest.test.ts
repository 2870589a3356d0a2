import { expect, test } from "bun:test";
import { ACK, ids, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { startNats } from "../../support/nats_server.ts";
import { until } from "../../support/until.ts";

test("cancelling the newest job hides no other", async () => {
  await using stack = new AsyncDisposableStack();
  const server = stack.adopt(await startNats(), (one) => one.stop());
  const broker = stack.adopt(new NatsBroker({ url: server.url, index: true }), (one) => one.close());
  const queue = broker.queue("mails", { leaseMs: 60_000, requestTimeoutMs: 9_000, dedupeWindowMs: 1_000 });
  await queue.open();
  await put(queue, ...["a", "b", "c", "d"].map((id) => job(id)));
  for (const id of ["d", "c"]) expect(await queue.cancel!(id)).toBe("ready");
  const ran: string[] = [];
  await until("the queue is empty", async () => {
    const held = await take(queue, 1);
    ran.push(...ids(held));
    await settle(queue, held, ACK);
    return (await queue.sizes!()).ready === 0;
  });
  expect(ran).toEqual(["a", "b"]);
});
