/** A refusal ends with its cause. */
import { expect, test } from "bun:test";
import { ids, put, take } from "../../../adapters/conformance/steps.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { LONG } from "../../support/nats_fixture.ts";
import { startNats } from "../../support/nats_server.ts";

const tokenIs = (token: string) => `authorization { token: "${token}" }`;
const denying = (subject: string) =>
  `authorization { users: [{ user: a, password: p, permissions: { subscribe: { deny: ["${subject}"] } } }] }`;

async function serve(stack: AsyncDisposableStack, config: string) {
  return stack.adopt(await startNats({ config }), (server) => server.stop());
}

test("an app enqueues and drains once the server accepts its token again", async () => {
  await using stack = new AsyncDisposableStack();
  const server = await serve(stack, tokenIs("right"));
  const mails = queue("mails").handle(() => {});
  const broker = new NatsBroker({ url: server.url, token: "right" });
  const jobs = stack.adopt(createJobs({ queues: [mails], broker: () => broker }), (one) => one.close());
  await jobs.enqueue(mails, 1);

  await server.reconfigure(tokenIs("other"));
  await expect(jobs.enqueue(mails, 2)).rejects.toThrow("refused the credentials");
  const dials = broker.requests;
  const burst = await Promise.allSettled(Array.from({ length: 50 }, () => broker.queues(60_000)));
  expect([burst.filter(({ status }) => status === "rejected").length, broker.requests - dials]).toEqual([
    50, 1,
  ]);

  await server.reconfigure(tokenIs("right"));
  await jobs.enqueue(mails, 3);
  expect((await jobs.drain()).acked).toBe(2);
});

test("a missing permission is asked for again after reconnectMaxMs", async () => {
  await using stack = new AsyncDisposableStack();
  const server = await serve(stack, denying("_INBOX.>"));
  let aheadMs = 0;
  const options = {
    user: "a",
    password: "p",
    reconnectMaxMs: 600_000,
    now: () => performance.now() + aheadMs,
  };
  const broker = stack.adopt(new NatsBroker({ url: server.url, ...options }), (one) => one.close());
  const mails = broker.queue("mails", LONG);
  await expect(mails.open()).rejects.toThrow("subscribe to _INBOX.>");

  await server.reconfigure(denying("other"));
  await expect(mails.open()).rejects.toThrow("subscribe to _INBOX.>");
  expect(broker.requests).toBe(1);
  aheadMs = options.reconnectMaxMs;
  await mails.open();
  await put(mails, "a");
  expect(ids(await take(mails))).toEqual(["a"]);
});
