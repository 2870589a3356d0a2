/** The records that commits write: their fence, their two places, and their cost. */
import { expect, test } from "bun:test";
import { waitFor } from "../../../adapters/conformance/signal_steps.ts";
import { ACK, idsOf, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import {
  ANY_SIGNAL,
  type BrokerQueue,
  type Delivery,
  type RecordQuery,
  type Save,
} from "../../../src/broker.ts";
import { eventually } from "../../support/eventually.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { DyingClient, expireLease } from "../../support/nats_state.ts";
import { gated, Operator, tapped } from "../../support/nats_tap.ts";

const nats = natsForFile();

const write = (name: string, value?: string, dueInMs?: number) => ({ name, version: "1", value, dueInMs });
const save = (queue: BrokerQueue, delivery: Delivery, saved: string, writes: Save["writes"]) =>
  queue.settle([{ delivery, verdict: { kind: "save", saved, writes } }]);
const read = async (queue: BrokerQueue, query: RecordQuery) =>
  (await queue.readRecords!(query)).records.map(({ name, value }) => `${name}=${value}`);
const next = async (queue: BrokerQueue) =>
  (
    await eventually(
      () => take(queue, 1),
      (got) => got.length > 0,
    )
  )[0]!;
const ALL = { kind: "range", after: "", before: "~" } as const;

test("a worker that has lost its job replaces and deletes no record of the next one", async () => {
  const client = new DyingClient();
  const slow = await nats.open(nats.name(), { openWebSocket: client.openWebSocket });
  const queue = await nats.open(slow.name);
  const writes = (value?: string) => [write("owner", value, 600_000), write("page", value)];
  await put(queue, "a");
  const lost = await next(slow);
  await client.expireLease(nats);
  await save(queue, await next(queue), "1", [...writes("new"), write("third", "new")]);
  expect(await save(slow, lost, "2", [...writes("old"), write("third")])).toEqual(["lost"]);
  expect(await read(queue, ALL)).toEqual(["owner=new", "page=new", "third=new"]);
});

test("a worker that carries out its save late replaces no newer record", async () => {
  const [stalled, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  let ackSubject = "";
  let hasCommitted = false;
  const open = gated(async (text) => {
    ackSubject = /\$JS\.ACK\.\S+/.exec(text)?.[0] ?? ackSubject;
    if (hasCommitted) stalled.resolve();
    if (hasCommitted) await resumed.promise;
    hasCommitted ||= text.includes('"kind":"records"');
  });
  const slow = await nats.open(nats.name(), { openWebSocket: open });
  const queue = await nats.open(slow.name);
  await put(queue, "a");
  const delivery = await next(slow);
  await slow.renew([delivery.leaseId]);
  await save(slow, delivery, "1", [write("page", "1")]);
  const late = save(slow, delivery, "2", [write("page", "2")]);
  await stalled.promise;
  await expireLease(nats, ackSubject);
  await save(queue, await next(queue), "3", [write("page", "3")]);
  resumed.resolve();
  await late;
  expect(await read(queue, ALL)).toEqual(["page=3"]);
});

test.each([
  ["its fence", /"last_by_subj":"[^"]+\.job\./],
  ["the root", /HPUB \S+shared\.records /],
  ["the other records", /MSG\.DELETE|HPUB \S+_page /],
])("a worker that stalls before %s replaces and deletes no newer record", async (_, request) => {
  const [stalled, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  let sent = "";
  const open = gated(async (text) => {
    sent += text;
    if (!sent.includes('"kind":"records"') || !request.test(text)) return;
    stalled.resolve();
    await resumed.promise;
  });
  const slow = await nats.open(nats.name(), { openWebSocket: open });
  const queue = await nats.open(slow.name);
  const writes = (value: string) => [write("owner", value, 600_000), write("page", value)];
  await put(queue, "a");
  const delivery = await next(slow);
  await slow.renew([delivery.leaseId]);
  await save(slow, delivery, "1", [...writes("1"), write("third", "1")]);
  const late = save(slow, delivery, "2", [...writes("2"), write("third")]);
  await stalled.promise;
  await expireLease(nats, /\$JS\.ACK\.\S+/.exec(sent)![0]);
  await save(queue, await next(queue), "3", [...writes("3"), write("third", "3")]);
  resumed.resolve();
  await late;
  expect(await read(queue, ALL)).toEqual(["owner=3", "page=3", "third=3"]);
});

test("a save that replaces and deletes records checks its fence once, and sends no write in vain", async () => {
  let sent = "";
  const queue = await nats.open(nats.name(), { openWebSocket: tapped((text) => (sent += text)) });
  await put(queue, "a");
  const delivery = await next(queue);
  await save(queue, delivery, "1", [write("due", "1", 600_000), write("entry", "1"), write("ready", "")]);
  sent = "";
  await save(queue, delivery, "2", [write("due", "2", 600_000), write("entry", "2"), write("ready")]);
  // An unanswered request is sent again with the same reply subject.
  const count = (request: RegExp) => new Set(sent.match(request)).size;
  expect([count(/PUB .+\r\n\{"last_by_subj":"[^"]+\.job\./g), count(/HPUB \S+_entry \S+/g)]).toEqual([1, 1]);
  expect(await read(queue, ALL)).toEqual(["due=2", "entry=2"]);
});

test("a record can gain and lose its due time", async () => {
  const queue = await nats.open(nats.name());
  await put(queue, "a");
  const delivery = await next(queue);
  const change = (value?: string, dueInMs?: number) =>
    queue.writeRecords!([{ ...write("x", value, dueInMs), ifVersion: "1" }], []);
  const seen = async () => [await read(queue, ALL), await read(queue, { kind: "due" })];
  await save(queue, delivery, "1", [write("x", "1")]);
  await save(queue, delivery, "2", [write("x", "2", 0)]);
  expect(await seen()).toEqual([["x=2"], ["x=2"]]);
  await save(queue, delivery, "3", [write("x", "3")]);
  await change("4");
  expect(await seen()).toEqual([["x=4"], []]);
  await change("5", 0);
  expect(await seen()).toEqual([["x=5"], ["x=5"]]);
  await change();
  expect(await seen()).toEqual([[], []]);
});

test("a range comes in pages, in the order of its names", async () => {
  const queue = await nats.open(nats.name());
  await put(queue, "a");
  const delivery = await next(queue);
  const names = [...idsOf("run:a.b:", 998), "run:a.b::*", "run:a.b:_>%", "run:a.b:z:"].sort();
  await save(
    queue,
    delivery,
    "1",
    names.slice(1).map((name) => write(name, "")),
  );
  await save(queue, delivery, "2", [
    write(names[0]!, "", 600_000),
    write("run:a.b", ""),
    write("run:c:1", ""),
  ]);
  const range = { kind: "range", after: "run:a.b:", before: "run:a.b;" } as const;
  const first = await queue.readRecords!(range);
  const second = await queue.readRecords!({ ...range, after: first.records.at(-1)!.name });
  expect([first.hasMore, second.hasMore]).toEqual([true, false]);
  expect([...first.records, ...second.records].map(({ name }) => name)).toEqual(names);
});

test("earlier records and answers add nothing to a save, or to a read of schedules", async () => {
  let sent = "";
  const queue = await nats.open(nats.name(), { openWebSocket: tapped((text) => (sent += text)) });
  const other = await nats.open(queue.name);
  await put(queue, "p");
  let delivery = await next(queue);
  const costAfter = async (round: number) => {
    await save(
      queue,
      delivery,
      `${round}a`,
      idsOf(`run:${round}:`, 100).map((name) => write(name, "x")),
    );
    await put(other, "child");
    const answer = { queue: queue.name, id: "p", kind: "answer", value: "1" } as const;
    await settle(other, [await next(other)], { ...ACK, messages: Array(80).fill(answer) });
    await settle(queue, [delivery], {
      ...waitFor([ANY_SIGNAL], { seen: 80, forgets: ["child"] }),
      delayMs: 0,
    });
    delivery = await next(queue);
    sent = "";
    await save(queue, delivery, `${round}b`, [write(`run:${round}`, "x")]);
    await queue.readRecords!({ kind: "named", names: idsOf("schedule:", 50) });
    await queue.readRecords!({ kind: "range", after: "schedule:", before: "schedule;" });
    return sent.length;
  };
  const first = await costAfter(1);
  await costAfter(2);
  expect(await costAfter(3)).toBeLessThan(first + 400);
  expect(sent).not.toContain("schedule");
});

test("deletes of records without a due time do not write the root, and leave no subject", async () => {
  let sent = "";
  const queue = await nats.open(nats.name(), { openWebSocket: tapped((text) => (sent += text)) });
  const records = idsOf("list:", 1_001).map((name) => ({ name, version: "1", value: "" }));
  await queue.writeRecords!([{ ...write("owner", "", 600_000), ifVersion: undefined }], []);
  await put(queue, job("a", { records }));
  const delivery = await next(queue);
  sent = "";
  await save(queue, delivery, "1", [write("list:1"), write("list:absent")]);
  const deletions = records.slice(1).map(({ name }) => ({ ...write(name), ifVersion: "1" }));
  expect(await queue.writeRecords!(deletions, [])).toBe(true);
  expect(sent).not.toMatch(/PUB \S+shared\.records /);
  expect(await read(queue, ALL)).toEqual(["owner="]);
  const [, stream] = /STREAM\.MSG\.DELETE\.(\S+)/.exec(sent)!;
  const operator = await Operator.connect(nats.server.url);
  const info = JSON.stringify(await operator.api(`STREAM.INFO.${stream}`, { subjects_filter: ">" }));
  await operator.close();
  expect(info).toContain("shared.records");
  expect(info).not.toContain("_list");
});

test("the copy of a request that loses a race does not remove the records of the other", async () => {
  const [stalled, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const open = gated(async (text) => {
    if (!text.includes("req:same")) return;
    stalled.resolve();
    await resumed.promise;
  });
  const slow = await nats.open(nats.name(), { openWebSocket: open });
  const queue = await nats.open(slow.name);
  const jobs = [job("a", { records: [{ name: "list:a", version: "1", value: "x" }] })];
  const losing = slow.enqueue("same", jobs);
  await stalled.promise;
  await queue.enqueue("same", jobs);
  resumed.resolve();
  await losing;
  expect(await read(queue, ALL)).toEqual(["list:a=x"]);
});
