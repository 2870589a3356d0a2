/** Watches of single jobs on a real nats-server. */
import { expect, test } from "bun:test";
import { ACK, DEAD, put, settle, takeOne } from "../../../adapters/conformance/steps.ts";
import type { BrokerQueue, Delivery, Watch } from "../../../src/broker.ts";
import { eventually } from "../../support/eventually.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { tapped } from "../../support/nats_tap.ts";
import { until } from "../../support/until.ts";

const nats = natsForFile(undefined, {
  config: `
    no_auth_user: admin
    authorization { users: [
      { user: admin, password: p }
      { user: without, password: p, permissions: { subscribe: { allow: ["_INBOX.>"] } } }
      { user: with, password: p, permissions: { subscribe: { allow: ["_INBOX.>", "eddy.state.*.job.>"] } } }
    ] }`,
});
const KEEP = { kind: "ack", keep: { forMs: 600_000, most: 10, result: "1" } } as const;

/** Returns a worker's queue that holds the plain job `a`. */
async function held(requestTimeoutMs = 5_000): Promise<{ worker: BrokerQueue; delivery: Delivery }> {
  const worker = await nats.open(nats.name(), {}, { requestTimeoutMs });
  await put(worker, "a");
  return { worker, delivery: await takeOne(worker) };
}

async function watch(queue: BrokerQueue, endsOnly = true): Promise<Watch & { reports: () => number }> {
  let reports = 0;
  const opened = await queue.watchJob!("a", { endsOnly, forMs: 60_000, onChange: () => (reports += 1) });
  return { ...opened, reports: () => reports };
}

const save = (worker: BrokerQueue, delivery: Delivery, saved = "1") =>
  worker.settle([{ delivery, verdict: { kind: "save", saved } }]);

test("with the documented permission, a wait for the end hears of the result and not of saves", async () => {
  const { worker, delivery } = await held();
  const watching = await watch(await nats.open(worker.name, { user: "with", password: "p" }));
  await save(worker, delivery);
  await until("the record has arrived", () => !watching.isPolling!());
  expect(watching.reports()).toBe(0);
  await settle(worker, [delivery], KEEP);
  await until("the end is reported", () => watching.reports() > 0);
  expect(watching.isPolling!()).toBe(true);
});

for (const verdict of [ACK, DEAD]) {
  test(`the caller keeps polling for a plain job, whose verdict "${verdict.kind}" writes no record`, async () => {
    const { worker, delivery } = await held();
    const watching = await watch(worker);
    await settle(worker, [delivery], verdict);
    expect([watching.reports(), watching.isPolling!()]).toEqual([0, true]);
  });
}

test("one write is reported again, because the stream may store it late", async () => {
  const { worker, delivery } = await held();
  const watching = await watch(worker, false);
  await save(worker, delivery);
  expect(await eventually(watching.reports, (reports) => reports >= 4)).toBe(4);
});

for (const [what, size] of [
  ["a large record", 40_000],
  ["a record in parts", 1_100_000],
] as const) {
  test(`${what} is reported, and ends the subscription`, async () => {
    const { worker, delivery } = await held();
    const watching = await watch(worker);
    await save(worker, delivery);
    await until("the record has arrived", () => !watching.isPolling!());
    await save(worker, delivery, "x".repeat(size));
    await until("it is reported", () => watching.reports() > 0);
    await save(worker, delivery, "y");
    expect(watching.isPolling!()).toBe(true);
  });
}

test("a closed watch leaves no subscription", async () => {
  const { worker } = await held();
  let sent = "";
  const queue = await nats.open(worker.name, { openWebSocket: tapped((text) => (sent += text)) });
  await (await watch(queue)).close();
  await queue.find!("a");
  const [, id] = /SUB eddy\.state\.\S+ (\d+)/.exec(sent) ?? [];
  expect(sent).toContain(`UNSUB ${id}\r\n`);
});

test("a lost connection is reported, and the caller polls", async () => {
  const { worker, delivery } = await held();
  const sockets: WebSocket[] = [];
  const openWebSocket = (url: string) => sockets[sockets.push(new WebSocket(url)) - 1]!;
  const watching = await watch(await nats.open(worker.name, { openWebSocket }));
  await save(worker, delivery);
  await until("the record has arrived", () => !watching.isPolling!());
  sockets[0]!.close();
  await until("the loss is reported", () => watching.reports() > 0);
  expect(watching.isPolling!()).toBe(true);
  await watching.close();
});

test("a user without the permission polls, keeps its connection, and asks only once", async () => {
  const { worker, delivery } = await held();
  let sent = "";
  const openWebSocket = tapped((text) => (sent += text));
  const queue = await nats.open(worker.name, { user: "without", password: "p", openWebSocket });
  const watching = await watch(queue);
  await save(worker, delivery);
  expect(watching.isPolling!()).toBe(true);
  await settle(worker, [delivery], KEEP);
  expect(await queue.find!("a")).toMatchObject({ state: "done", result: "1" });
  await expect(watch(queue)).rejects.toThrow("may not watch");
  expect([sent.match(/CONNECT /g)?.length, sent.match(/SUB eddy\./g)?.length]).toEqual([1, 1]);
});

test("a worker creates a deleted state stream again, although a watch receives its writes", async () => {
  const { worker, delivery } = await held(1_000);
  await save(worker, delivery);
  await watch(await nats.open(worker.name));
  await settle(worker, [delivery], ACK);
  await put(worker, "a");
  const next = await takeOne(worker);
  await nats.operator.api(`STREAM.DELETE.EDDY_STATE_${worker.name}`);
  await expect(save(worker, next)).rejects.toThrow("did not respond");
  expect(await save(worker, next)).toEqual(["done"]);
});
