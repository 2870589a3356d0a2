/** The documented permissions for a queue's state are enough, and an error names each that is missing. */
import { expect, test } from "bun:test";
import { DEAD, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { createJobs, queue as defineQueue } from "../../../runtimes/app/mod.ts";
import type { Broker, BrokerQueue } from "../../../src/broker.ts";
import { eventually } from "../../support/eventually.ts";
import { LONG } from "../../support/nats_fixture.ts";
import { BLOCKS, type Entry, entriesOf, granted, PART, tellsOf } from "../../support/nats_rights.ts";
import { startNats } from "../../support/nats_server.ts";

const WORKER = entriesOf(BLOCKS[0] ?? "").filter(({ part }) => part <= PART.run);
const STATE = entriesOf(BLOCKS[0] ?? "").filter(({ part }) => part === PART.state);

async function work(queue: BrokerQueue) {
  const next = () =>
    eventually(
      () => take(queue),
      (got) => got.length > 0,
    );
  await queue.open();
  await put(queue, job("a", { key: "k" }));
  await settle(queue, await next(), { ...DEAD, saved: "x".repeat(1_100_000) });
  await queue.runNow!("a");
  await queue.signal!("a", "x", "1");
  const enqueue = [{ queue: queue.name, job: job("b"), dedupeWindowMs: 1_000 }];
  await settle(queue, await next(), { kind: "ack", saved: "", keep: { forMs: 600_000, most: 1 }, enqueue });
  return [(await queue.find!("a"))?.state, (await queue.find!("b"))?.state];
}

async function workWith(
  entries: readonly Entry[],
  use: (queue: BrokerQueue, broker: Broker, admin: Broker) => Promise<unknown> = work,
) {
  const users = `{ user: admin, password: p }, { user: worker, password: p, ${granted([...WORKER, ...entries])} }`;
  const server = await startNats({ config: `authorization { users: [${users}] }` });
  const [admin, worker] = ["admin", "worker"].map(
    (user) => new NatsBroker({ url: server.url, user, password: "p" }),
  );
  try {
    await admin!.queue("emails", LONG).open();
    return await use(worker!.queue("emails", LONG), worker!, admin!);
  } finally {
    await Promise.all([admin!.close(), worker!.close()]);
    await server.stop();
  }
}

test("they are enough", async () => {
  expect(await workWith(STATE)).toEqual(["done", "ready"]);
});

test.each([
  ["any of them", [], false],
  ["the one to write", STATE.filter(({ subject }) => !subject.startsWith("eddy.state.")), true],
])("without %s, a plain job runs again after a crash, and is retried", async (_, entries, hasState) => {
  const attempts: number[] = [];
  const emails = defineQueue("emails").handle(
    ({ attempt }) => {
      if (attempts.push(attempt) === 1) throw new Error("The service is down");
    },
    { lease: 2_000, backoff: { base: 10, max: 10 } },
  );
  await workWith(entries, async (_, worker, admin) => {
    const producer = createJobs({ broker: () => admin });
    if (hasState) await producer.enqueue(emails, 1, { id: "creates the state stream", delay: "1h" });
    await producer.enqueue(emails, 2);
    const dying = admin.queue("emails", { ...LONG, leaseMs: 2_000 });
    await dying.open();
    await eventually(
      () => take(dying),
      (got) => got.length > 0,
    );
    const jobs = createJobs({ broker: () => worker, queues: [emails], log() {} });
    await jobs.start();
    await eventually(
      () => attempts.length,
      (count) => count === 2,
    ).finally(() => jobs.close());
  });
  expect(attempts).toEqual([2, 3]);
});

for (const entry of STATE) {
  test(`${entry.subject} is needed`, async () => {
    const error = await workWith(STATE.filter((one) => one !== entry)).catch((thrown) => thrown);
    expect(tellsOf(error, entry.operation, entry.subject), String(error)).toBe(true);
  });
}
